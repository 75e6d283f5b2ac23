# shellcheck shell=sh
# Tells the data of test runs, which the next run deletes, from that of operated clusters.
#
#   test SYSTEM FOLDER...      marks the folders as a run's; prints `operated` instead if one has other data
#   users SYSTEM FOLDER...     prints the daemons that use one of the folders
#   save SYSTEM FILE PATH...   packs these paths and all that describes the nodes into FILE
#   displace SYSTEM FILE PLACE...   records that FILE belongs to the data that was set aside in these places
#   displaced -                prints the folders of that data; fails if one has data that is not a run's
#   bring-back -               replaces a run's data with it, and unpacks FILE; continues after an interruption
#   forget SYSTEM              deletes the record of the system's cluster
#   operate SYSTEM FOLDER...   removes the marks
#   account SYSTEM USER PATH...   creates a user for the daemon and its paths, or prints what prevents that
set -eu
home=/var/lib/ordeal
clusters=$home/clusters
tested=$clusters/tested
displaced=$clusters/displaced
verb=$1 system=$2
shift 2
[ "$verb" != displaced ] || [ -s "$displaced" ] || exit 0
mkdir -p "$home"
umask 077
mkdir -p "$clusters"
touch "$tested"

is_tested() { grep -qxF -- "$1" "$tested"; }
is_within() { case $(realpath -m -- "$1")/ in "$(realpath -m -- "$2")"/*) ;; *) return 1 ;; esac; }
has_content() { [ "$(ls -A -I lost+found -- "$1/" 2>/dev/null)" ]; }
was_deployed() { case $1 in "$home"/*) ;; *) grep -qsxF -- "data $(realpath -m -- "$1")" "$home/footprint" ;; esac; }

unmark() { # FOLDER...
    while IFS= read -r marked; do
        for folder; do if is_within "$folder" "$marked" || is_within "$marked" "$folder"; then continue 2; fi; done
        printf '%s\n' "$marked"
    done <"$tested" >"$tested.new"
    mv -f -- "$tested.new" "$tested"
    sync "$tested" "$clusters"
}

each_place() { # FUNCTION, which gets the place and its folder
    tail -n +2 "$displaced" | while IFS= read -r place; do "$1" "$place" "${place%.set-aside.*}"; done
}

check_place() {
    printf '%s\n' "$2"
    [ ! -e "$displaced.begun" ] || return 0
    if ! has_content "$1" || [ ! -s "$(head -n 1 "$displaced")" ]; then echo "$1 or its archive is gone" >&2 && exit 1; fi
    has_content "$2" || return 0
    while IFS= read -r marked; do [ "$(realpath -m -- "$marked")" != "$2" ] || return 0; done <"$tested"
    echo "$2 has data that is not a test run's" >&2
    exit 1
}

clear_folder() {
    mkdir -p -- "$2"
    find "$2" -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf --one-file-system -- {} +
    unmark "$2"
}

# The folder itself stays, because it may be a mount point.
move_back() {
    [ -d "$1" ] || return 0
    chmod "$(stat -c %a -- "$1")" "$2"
    find "$1" -mindepth 1 -maxdepth 1 ! -name lost+found -exec mv -t "$2" -- {} +
    sync
    rmdir -- "$1/lost+found" "$1" 2>/dev/null || :
}

case $verb in
test)
    rm -f -- "$displaced.begun"
    for folder; do
        if ! is_tested "$folder" && has_content "$folder" && was_deployed "$folder"; then echo operated && exit; fi
    done
    rm -f -- "$clusters/$system.json"
    for folder; do is_tested "$folder" || { printf '%s\n' "$folder" >>"$tested" && sync "$tested"; }; done
    ;;
users)
    for folder; do
        for file in "$home"/daemons/*.start; do
            [ -e "$file" ] || continue
            ! tr '\0=' '[\n*]' <"$file" | grep -qxF -- "$folder" || basename -- "$file" .start
        done
    done
    ;;
save)
    file=$1
    shift
    for path in "$@" "$tested" "$clusters"/*.json "$home"/daemons/* /run/ordeal/daemons/*.start /run/ordeal/daemons/*.roles; do
        [ ! -e "$path" ] || printf '%s\0' "${path#/}"
    done | tar -C / --null -T - -cf "$file"
    sync -- "$file"
    ;;
forget) rm -f -- "$clusters/$system.json" ;;
operate)
    rm -f -- "$displaced" "$displaced.begun"
    unmark "$@"
    ;;
displace)
    printf '%s\n' "$@" >"$displaced"
    sync "$displaced" "$clusters"
    ;;
displaced) each_place check_place ;;
bring-back)
    each_place check_place >/dev/null
    [ -e "$displaced.begun" ] || each_place clear_folder
    : >"$displaced.begun"
    file=$(head -n 1 "$displaced")
    tar -C / -xpf "$file"
    each_place move_back
    rm -f -- "$displaced" "$displaced.begun" "$file"
    sync
    ;;
account)
    user=$1
    shift
    if ! id -- "$user" >/dev/null 2>&1; then
        why=$(useradd --system --no-create-home --home-dir / --shell /bin/false -- "$user" 2>&1) || { echo "cannot create the user $user: $why" && exit; }
        echo "user $user" >>"$home/footprint"
    fi
    for path; do
        folder=$(dirname -- "$(realpath -m -- "$path")")
        setpriv --reuid "$user" --regid "$(id -g -- "$user")" --clear-groups ls -- "$folder/." >/dev/null 2>&1 ||
            { echo "the user $user cannot read $folder" && exit; }
    done
    mkdir -p "$home/daemons"
    printf '%s\n' "$user" "$@" >"$home/daemons/$system.user"
    ;;
*) exit 64 ;;
esac
