# shellcheck shell=sh
# Starts the agent, and asks for its program if the host does not have this build. Usage: PROGRAM BUILD
# sudo may have set a stricter one, with which daemons that change their user cannot read their files.
umask 022
[ "$("$1" build installed 2>/dev/null </dev/null)" != "$2" ] || exec "$1" agent

fail() { # PROBLEM REMEDY
    if [ -e /run/fapolicyd.pid ]; then
        set -- "$1" 'fapolicyd runs there, and by default only allows programs from packages; stop it on hosts for tests'
    fi
    printf '%s; %s\n' "$1" "$2" >&2
    exit 1
}

processor=$(uname -m) file=
trap 'rm -f -- "$file"' EXIT
trap 'exit 1' HUP PIPE TERM
for folder in /dev/shm /tmp /opt /run /var/tmp; do
    file=$(mktemp "$folder/ordeal-agent.XXXXXX" 2>/dev/null) || continue
    # An empty file runs, unless its folder has the option noexec.
    if chmod 700 "$file" && "$file" 2>/dev/null; then
        echo "upload $processor"
        read -r bytes || exit
        # On a full disk, the rest must still be read.
        head -c "$bytes" | { cat >"$file" || cat >/dev/null; } 2>/dev/null
        if [ "$(wc -c <"$file")" -eq "$bytes" ]; then
            build=$("$file" build 2>&1 </dev/null)
            [ "$build" != "$2" ] || exec "$file" agent "$file"
            fail "$(printf 'ordeal-injector does not run there, or is not from the same build as ordeal (%.200s)' "${build:-no output}")" \
                'install all programs of one build next to ordeal'
        fi
    fi
    rm -f -- "$file"
done
fail 'no program can be stored and run in /dev/shm, /tmp, /opt, /run or /var/tmp' 'free some space, or mount one without noexec'
