# shellcheck shell=sh
# Starts the daemons of an operated cluster when their host boots. A copy of this script stays on the host.
#
#   on SYSTEM DATA... -- LOG...   installs and enables the unit, and has the logs rotated
#   off SYSTEM                    disables the unit
#   start SYSTEM, stop SYSTEM     the commands of the unit
set -eu
home=/var/lib/ordeal
verb=$1 system=$2
shift 2
own=$home/clusters/$system
unit=ordeal-$(printf %s "$system" | tr -c 'A-Za-z0-9_.-' _).service
units=/etc/systemd/system
pidfile=/run/ordeal/daemons/$system.pid

# Prints one word of a unit file.
quote() { printf '"%s"' "$(printf %s "$1" | sed 's/[\\"]/\\&/g; s/%/%%/g')"; }

skip() {
    echo "$system is not started: $*"
    exit 0
}

start() { # PIDFILE
    command=$home/daemons/$(basename -- "$1" .pid).start
    [ -s "$command" ] || skip "it is no longer deployed"
    xargs -0 -a "$command" sh "$home/clusters/daemon.sh" start "$1"
}

case $verb in
on)
    umask 022
    mounts=$home
    : >"$own.data"
    while [ "$1" != -- ]; do
        mounts="$mounts $(quote "$1")"
        printf '%s\n' "$1" >>"$own.data"
        shift
    done
    shift
    cat >"$units/$unit" <<END
[Unit]
Description=A node that Ordeal has deployed
Wants=network-online.target
After=network-online.target
RequiresMountsFor=$mounts

[Service]
Type=oneshot
RemainAfterExit=yes
Environment=$(quote "PATH=$PATH") $(quote "HOME=${HOME-/}")
ExecStart=/bin/sh $home/clusters/boot.sh start $(quote "$system")
ExecStop=/bin/sh $home/clusters/boot.sh stop $(quote "$system")

[Install]
WantedBy=multi-user.target
END
    mkdir -p "$units/multi-user.target.wants"
    ln -sf "../$unit" "$units/multi-user.target.wants/"
    rm -f -- "$own.held"
    # The daemon keeps its log open.
    [ ! -d /etc/logrotate.d ] || {
        printf '"%s"\n' "$@"
        printf '%s\n' '{' 'su root root' 'size 100M' 'rotate 5' compress copytruncate missingok '}'
    } >"/etc/logrotate.d/$unit"
    sync "$units/$unit" "$units/multi-user.target.wants" "$home"/clusters/* "$home"/daemons/*
    ;;
off)
    [ -L "$units/multi-user.target.wants/$unit" ] || exit 0
    rm -- "$units/multi-user.target.wants/$unit"
    sync "$units/multi-user.target.wants"
    ;;
start)
    [ -e "$own.json" ] || skip "a test run has replaced its cluster"
    ! rm -- "$own.held" 2>/dev/null || skip "a fault has rebooted the host, and starts it when it is healed"
    # Nodes without data could found a new cluster.
    [ ! -s "$own.data" ] || [ "$(while IFS= read -r folder; do ls -A -I lost+found -- "$folder"; done <"$own.data")" ] ||
        skip "its data is gone"
    if [ -s "$home/daemons/$system.roles" ]; then
        mkdir -p -- "${pidfile%/*}"
        cp -- "$home/daemons/$system.roles" "$pidfile.roles"
        while IFS= read -r role; do start "$role"; done <"$pidfile.roles"
    else
        start "$pidfile"
    fi
    ;;
stop) sh "$home/clusters/daemon.sh" stop "$pidfile" 1000 ;;
*) exit 64 ;;
esac
