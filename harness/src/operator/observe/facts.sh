# shellcheck shell=sh
# Prints what `cluster status` shows about a host, and changes nothing. Each line is `KIND VALUE`.
# Usage: DAEMON-SCRIPT SYSTEM COUNT ROLE... DATA-FOLDER...
date '+clock %s.%N'
script=$1 system=$2 roles=$3
shift 3

state() { # DAEMON
    now=$(sh -c "$script" ordeal status "/run/ordeal/daemons/$1.pid") || exit
    if [ "$now" = stopped ]; then
        now=none
        for file in "/run/ordeal/daemons/$1.pid.start" "/var/lib/ordeal/daemons/$1.start" "/var/lib/ordeal/daemons/$1"@*.start; do
            [ ! -s "$file" ] || now=stopped
        done
    fi
    echo "state $now"
}

state "$system"
while [ "$roles" -gt 0 ]; do
    state "$system@$1"
    roles=$((roles - 1))
    shift
done
du -sbc -- "$@" 2>/dev/null | while read -r bytes _; do echo "disk $bytes"; done
pidfile=/run/ordeal/daemons/$system.pid
[ ! -s "$pidfile.roles" ] || pidfile=$(tail -n 1 "$pidfile.roles")
{ read -r pid _ <"$pidfile" && age=$(ps -o etime= -p "$pid") && echo "up $age"; } 2>/dev/null
for folder; do
    for kept in "$(realpath -m -- "$folder")".set-aside.[0-9]*; do [ ! -d "$kept" ] || printf 'set-aside %s\n' "$kept"; done
done
date '+clock %s.%N'
