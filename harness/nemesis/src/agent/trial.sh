# shellcheck shell=sh disable=SC2034,SC2329  # network.sh precedes this text, and uses its variables and functions
# Takes the place of agent.sh for `ordeal doctor`: installs a network fault and heals it at once.
set -u
newline='
'
verb=$1 id=$2
shift 2

fail() {
    echo "$*" >&2
    exit 1
}

reply() { printf '%s\n' "$*"; }

note() { printf '%s\n' "$1" >>"$home/undo/$id"; }

if [ "$verb" = survey ]; then
    survey_addresses
    survey_devices 127.0.0.1
    exit
fi
home=$(mktemp -d) && mkdir "$home/undo" || exit 1
trap 'rm -rf -- "$home"' EXIT
case $verb in
drop) (add_chains chain filter "$@") ;;
queue) (add_chains outgoing mangle "$@") ;;
netem) (shape_with_netem "$@") ;;
esac
code=$?
while read -r what rest; do "undo_$what" "$rest" >/dev/null || code=1; done <"$home/undo/$id"
exit "$code"
