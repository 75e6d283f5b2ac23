# shellcheck shell=sh
# Tells the data of test runs, which the next run deletes, from that of operated clusters.
#
#   test SYSTEM FOLDER...      marks the folders as a run's; prints `operated` instead if one has other data
#   users SYSTEM FOLDER...     prints the daemons that use one of the folders
#   save SYSTEM FILE PATH...   packs these paths and all that describes the nodes into FILE
#   forget SYSTEM              deletes the record of the system's cluster
#   operate SYSTEM FOLDER...   removes the marks
#   account SYSTEM USER PATH...   creates a user for the daemon and its paths, or prints what prevents that
set -eu
home=/var/lib/ordeal
clusters=$home/clusters
tested=$clusters/tested
verb=$1 system=$2
shift 2
mkdir -p "$home"
umask 077
mkdir -p "$clusters"
touch "$tested"

is_tested() { grep -qxF -- "$1" "$tested"; }
is_within() { case $(realpath -m -- "$1")/ in "$(realpath -m -- "$2")"/*) ;; *) return 1 ;; esac; }
has_content() { [ "$(ls -A -I lost+found -- "$1/" 2>/dev/null)" ]; }
was_deployed() { case $1 in "$home"/*) ;; *) grep -qsxF -- "data $(realpath -m -- "$1")" "$home/footprint" ;; esac; }

case $verb in
test)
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
    while IFS= read -r marked; do
        for folder; do if is_within "$folder" "$marked" || is_within "$marked" "$folder"; then continue 2; fi; done
        printf '%s\n' "$marked"
    done <"$tested" >"$tested.new"
    mv -f -- "$tested.new" "$tested"
    sync "$tested" "$clusters"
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
