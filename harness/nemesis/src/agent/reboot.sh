# shellcheck shell=sh disable=SC2154,SC2015  # agent.sh sets the variables; `A && B || fail` is meant
# The agent's part in a reboot. rebooting.rs has the steps.

# The end of a log that is saved. A reset loses only the writes of the last half minute.
saved_log_bytes=4000000

# Fails unless this host is a machine of its own, whose data and faults can outlast a reboot.
check_reboot() { # TAG HOW DATA-FOLDER...
    [ "$(readlink /proc/self/ns/pid)" = 'pid:[4026531836]' ] && [ "$(stat -Lc %d:%i /)" = "$(stat -Lc %d:%i /proc/1/root)" ] ||
        refuse unsupported "it is a container, and a reboot would hit the machine that runs it"
    [ "$2" != kernel ] || [ -w /proc/sysrq-trigger ] ||
        refuse unsupported "its kernel has no SysRq; give the inventory a command that resets it, as \`reboot: [virsh, reset, NAME]\`"
    for lease in "$home"/lease.*; do
        [ "$lease" = "$home/lease.$1" ] || [ ! -e "$lease" ] || refuse busy "another command has faults here, which a reboot would end"
    done
    shift 2
    describe_disks "$@" | grep -E '^note (tmpfs|ramfs) ' >/dev/null || return 0
    refuse unsupported "the system's data is in memory, so every reboot would lose it"
}

# Reports the file system of each folder, below the injector's.
describe_disks() { # FOLDER...
    for folder; do
        folder=$(realpath -m -- "$folder")
        findmnt -rno FSTYPE,TARGET,SOURCE | awk -v folder="$folder/" '
            $3 != "ordeal-disk" && ($2 == "/" || index(folder, $2 "/") == 1) && length($2) >= length(place) { kind = $1; place = $2 }
            END { print "note", kind, "on", place }'
    done
}

# Writes an archive of what the harness needs after the reboot: the commands and exits of the daemons, the
# undo steps, the assertions, and the end of each log.
save_state() { # LOG...
    (umask 077 && mkdir -p "$home/logs") && cd "$home" || exit 1
    number=0
    for log; do
        number=$((number + 1))
        [ -f "$log" ] || continue
        size=$(stat -c %s -- "$log")
        offset=$((size > saved_log_bytes ? size - saved_log_bytes : 0))
        echo "$offset" >"logs/$number.offset" && tail -c "+$((offset + 1))" -- "$log" >"logs/$number" || exit 1
    done
    for name in undo logs commands assertions daemons/*.start daemons/*.roles daemons/*.exits daemons/starts; do
        [ ! -e "$name" ] || echo "$name"
    done | tar -cf - -T -
}

restore_state() { # LOG...
    tar -C "$home" -xpmf "$home/saved.tar" || exit 1
    number=0
    for log; do
        number=$((number + 1))
        [ -f "$home/logs/$number" ] || continue
        mkdir -p -- "${log%/*}" &&
            (umask 077 && dd if="$home/logs/$number" of="$log" oflag=seek_bytes seek="$(cat "$home/logs/$number.offset")" status=none) || exit 1
    done
    rm -rf -- "$home/logs" "$home/saved.tar"
}

# The command returns first, so that the harness knows that it has run.
begin_reboot() { # kernel|clean
    case $1 in
    kernel) set -- 'echo b >/proc/sysrq-trigger' ;;
    clean) set -- 'systemctl reboot || reboot' ;;
    esac
    setsid sh -c "sleep 0.2; $1" </dev/null >/dev/null 2>&1 &
}

# Does to a node of a lab what a reboot would. Without a seed, the daemon has been shut down.
imitate_reboot() { # PIDFILE FOLDER [SEED]
    [ -d /run/ordeal-lab ] || fail "this host is not a node of a lab"
    if [ $# = 3 ]; then
        # A machine that is reset does not close its connections.
        chain=ORDEAL-$id
        locked add_chains outgoing mangle 4 "-N $chain
-I POSTROUTING 1 -j $chain
-A $chain -p tcp --sport 22 -j RETURN
-A $chain -p tcp --tcp-flags FIN FIN -j DROP
-A $chain -p tcp --tcp-flags RST RST -j DROP" || exit 1
        cut_power "$1" "$2" lost "$3" || exit 1
        ss -tK state connected 'sport != :22' >/dev/null 2>&1
        locked undo_outgoing 4 >/dev/null && sed -i '/^outgoing /d' "$home/undo/$id" || exit 1
    else
        sync --file-system -- "$(existing "$2")" && { ! has_disk_layer || "$injector" sync; } || exit 1
    fi
    find /run /dev/shm -mindepth 1 -maxdepth 1 ! -name 'ordeal*' ! -name 'sshd*' ! -name lock -exec rm -rf --one-file-system -- {} +
}
