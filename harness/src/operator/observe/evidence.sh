# shellcheck shell=sh
# Prints the state of a node, one fact on each line, and changes nothing. Reads the daemons' script from stdin.
# Usage: PIDFILE SYSTEM 'ADDRESS/PORT...' DATA-FOLDER...
sh -s status "$1" || exit
for file in "$1.start" "/var/lib/ordeal/daemons/$2.start" "/var/lib/ordeal/daemons/$2"@*.start; do
    [ ! -s "$file" ] || echo deployed
done

# The two seconds begin just before the last connection, because a slow host may need as long to start a shell.
# shellcheck disable=SC2016
[ -z "$3" ] || bash -c 'exec < <(for to in $0; do { echo "pid $BASHPID"; exec 3<>"/dev/tcp/$to" && echo "open $to"; } & done)
    while read -rt 2 kind value || { [ $? -le 128 ] || kill $pids; false; }; do
        if [ "$kind" = pid ]; then pids="$pids $value"; else echo "open $value"; fi
    done
    echo probed' "$3" 2>/dev/null </dev/null

shift 3
for folder; do
    [ -e "$folder" ] || continue
    [ -z "$(ls -A -I lost+found -- "$folder" 2>&1)" ] || echo data
    [ -w "$folder" ] || echo "read-only $folder"
    # Some file systems report no blocks at all.
    case $(stat -f -c '%a %b' -- "$folder") in '0 '[1-9]*) echo "full $folder" ;; esac
done
