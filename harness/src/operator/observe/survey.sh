# shellcheck shell=sh
# Prints what a host knows about the clusters on it, and changes nothing. Each line is `KIND NAME BASE64`:
#   record SYSTEM     the record of the system's cluster
#   command DAEMON    the daemon's command
#   time DAEMON       when it was deployed
#   running DAEMON    present if it runs, and is not paused
#   identity DAEMON   the identity on the disk of `ordeal-node`
#   tested -          the data folders of test runs
#   addresses -       the host's addresses
home=/var/lib/ordeal
say() { printf '%s %s %s\n' "$1" "$2" "$(base64 -w 0)"; }

for file in "$home"/clusters/*.json; do
    name=${file##*/}
    [ ! -e "$file" ] || say record "${name%.json}" <"$file" || exit 1
done
for file in "$home"/daemons/*.start /run/ordeal/daemons/*.pid.start; do
    [ -e "$file" ] || continue
    name=${file##*/}
    name=${name%.start}
    name=${name%.pid}
    case $file in /run/*) [ ! -e "$home/daemons/$name.start" ] || continue ;; esac
    say command "$name" <"$file" || exit 1
    stat -c %Y -- "$file" | say time "$name"
    if read -r pid born <"/run/ordeal/daemons/$name.pid" && read -r stat <"/proc/$pid/stat"; then
        case ${stat##*) } in [RSD]*" $born "*) echo "running $name " ;; esac
    fi 2>/dev/null
    data=$(tr '\0' '\n' <"$file" | sed -n '/^--data$/{n;p;q;}; s/^--data=//p')
    [ -z "$data" ] || [ ! -f "$data/identity.json" ] || say identity "$name" <"$data/identity.json"
done
[ ! -e "$home/clusters/tested" ] || say tested - <"$home/clusters/tested"
{ ip -o address || hostname -I; } 2>/dev/null | say addresses -
