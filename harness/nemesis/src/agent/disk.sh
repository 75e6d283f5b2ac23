# shellcheck shell=sh disable=SC2154,SC2015,SC2094  # agent.sh sets the variables; `A && B || fail` is meant
# The agent's commands that fill a disk or cut its power.

undo_mount() { # "KIND DEVICE PLACE"
    undo_remount "${1% *} defaults ${1##* }"
}

undo_remount() { # "KIND DEVICE OPTIONS PLACE"
    read -r kind device options place <<END
$1
END
    # The device is kept open, because a loop device can vanish with its last user.
    {
        # A file system that was shut down and is still mounted fails every write.
        if is_mounted "$place" && ! { touch -- "$place/.ordeal" 2>/dev/null && rm -f -- "$place/.ordeal"; }; then
            unmount "$place" || return 1
        fi
        is_mounted "$place" || mount -t "$kind" -o "$options" "$device" "$place" >&2
    } 8<"$device"
}

# Retries, because a process that is ending may still use the file system.
unmount() { # PLACE
    tries=20
    until umount "$1" 2>/dev/null; do
        tries=$((tries - 1))
        [ "$tries" -gt 0 ] || { umount "$1"; return; }
        sleep 0.25
    done
}

# Prints a folder, or its nearest ancestor that exists.
existing() { # FOLDER
    if [ -d "$1" ]; then echo "$1"; else existing "$(dirname -- "$1")"; fi
}

# `mountpoint` cannot tell for xfs that was shut down.
is_mounted() { findmnt -M "$1" >/dev/null; }

# The harness has checked that nothing else uses the disk.
fill() { # FOLDER MB_MAX
    ! has_disk_layer || { locked inject '{"disk": {"full": true}}'; return; }
    # Not in the data folder, where the system might trip over the file.
    set -- "$(findmnt -no TARGET -T "$(existing "$1")" | tail -n 1)" "$2"
    free=$(df -Pk -- "$1" | awk 'NR == 2 {print int($4 / 1024)}')
    [ "$free" ] && [ "$free" -le "$2" ] ||
        refuse unsupported "${free:-?} MB are free in $1, more than the limit of $2 MB; put the data on a small disk of its own (ordeal lab up --disk 256)"
    note "remove $1/.ordeal-ballast.$id"
    for block in 1M 4k 512; do
        dd if=/dev/zero bs="$block" oflag=append conv=notrunc of="$1/.ordeal-ballast.$id" 2>/dev/null
    done
    if head -c 65536 /dev/zero >"$1/.ordeal-try.$id" 2>/dev/null; then full=; else full=1; fi
    rm -f -- "$1/.ordeal-try.$id"
    [ "$full" ] || fail "$1 is not full"
}

# Discards unsynced writes, as a power cut does: kills the daemon, shuts down the file system
# without flushing its journal, and mounts it again. The injector's file system, if it is
# mounted, undoes the writes itself. The lock waits for a heal that is about to start the daemon.
# The harness has checked that nothing else uses the disk.
cut_power() { # PIDFILE FOLDER UNSYNCED SEED [posix] [keep-names]
    if has_disk_layer; then
        locked note "down $1" || exit 1
        # After its first line, the answer has a reply for each file that has lost writes, and a note on names.
        sh "$home/daemon" kill "$1" >/dev/null && ask_injector cut-power "$3" "$4" ${5+"$5"} ${6+"$6"} && reply note "$answer"
        return
    fi
    [ "${5-}" != posix ] || refuse unsupported "strict must be set in the playbook of the run"
    [ "$3" = lost ] || refuse unsupported "$3 writes only work in a run whose playbook has them"
    [ $# = 4 ] || refuse unsupported "names are only kept in a run whose playbook has that"
    can cut-power
    place=$(findmnt -no TARGET -T "$(existing "$2")" | tail -n 1)
    read -r kind device options propagation <<END
$(findmnt -rno FSTYPE,SOURCE,OPTIONS,PROPAGATION -M "$place")
END
    [ "$propagation" ] && [ "$place" != / ] || fail "cannot find the disk of $2"
    case $propagation in private | shared) options=$options,$propagation ;; esac
    locked note "remount $kind $device $options $place" "down $1" || exit 1
    # The daemon must die first: on ext4, an fsync during the shutdown can succeed and still be lost.
    sh "$home/daemon" kill "$1" >/dev/null || exit 1
    sizes=$(file_sizes "$place")
    xfs_io -x -c shutdown "$place" >&2 || refuse unsupported "the file system on $place ($kind) cannot be shut down"
    { unmount "$place" && mount -t "$kind" -o "$options" "$device" "$place" >&2; } 8<"$device" || fail "cannot mount $place again"
    reply note "unsynced writes in $place are lost"
    # Only files that have become shorter can be named, not those that were written in place.
    { file_sizes "$place"; echo before; printf '%s\n' "$sizes"; } | awk '
        $0 == "before" { is_before = 1; next }
        { file = substr($0, length($1) + 2) }
        !is_before { size[file] = $1 }
        is_before && $1 > size[file] + 0 { printf "lost %.0f %s\n", $1 - size[file], file }' |
        sort -k 2,2nr | head -n 10
}

file_sizes() { # FOLDER
    find "$1" -xdev -type f ! -path '*[[:cntrl:]]*' -printf '%s %p\n' 2>/dev/null
}
