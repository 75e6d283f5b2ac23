# shellcheck shell=sh
# Finds out whether a folder is on a disk that nothing but the system uses. Prints one line:
#     layer           the injector's file system is mounted
#     own             the disk may be filled and shut down
#     shared REASON   it must be left alone
#     used REASON     the same, as long as a process uses it
# Usage: FOLDER PIDFILE CHECKS OWN-PATH...
# CHECKS lists the optional checks: `files` and `remount`. PIDFILE is empty if no daemon may run.
set -u
folder=$1 pidfile=$2 checks=$3
shift 3
newline='
'
cd / || exit 1

answer() {
    printf '%s\n' "$*"
    exit 0
}

daemon_processes() { [ -z "$pidfile" ] || sh /run/ordeal/daemon processes "$pidfile"; }

# Prints another mount of the disk, in any namespace, or a mount on top of it. A copy that follows this
# mount, as in the sandbox of a systemd service, is unmounted with it and does not count. Nor does a
# namespace with only the daemon's processes, which ends with them.
other_mount() {
    find /proc/[0-9]*/ns/mnt -printf '%l %h\n' 2>/dev/null |
        DAEMON=$(daemon_processes) awk '
            { split($2, path, "/") }
            index(" " ENVIRON["DAEMON"] " ", " " path[3] " ") { next }
            !seen[$1]++ { sub(/ns$/, "mountinfo", $2); print $2 }' |
        xargs cat /proc/self/mountinfo 2>/dev/null |
        OURS=$(grep "^$id " /proc/self/mountinfo) awk '
            BEGIN {
                split(ENVIRON["OURS"], ours, " ")
                group = ours[7] ~ /^shared:/ ? substr(ours[7], 8) : "none"
            }
            $1 == ours[1] { next }
            $2 == ours[1] || ($1 == ours[2] && $5 == ours[5]) { print "has another mount at " $5; exit }
            $3 == ours[3] && !($4 == "/" && $5 == ours[5] && $0 ~ " (shared|master):" group " ") {
                print "is also mounted at " $5 ", possibly in another namespace"
                exit
            }'
}

# Answers `shared` if a folder has an entry that is not in `own`, and does not lead to such a path.
check_files() { # FOLDER
    for entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
        [ -e "$entry" ] || [ -L "$entry" ] || continue
        case $entry in "$place"/lost+found | "$place"/.ordeal*) continue ;; esac
        case $own in
        *"$newline$entry$newline"*) ;;
        *"$newline$entry/"*) check_files "$entry" ;;
        *) answer "shared $place also holds $entry, which is not in the system's \`data:\` folders" ;;
        esac
    done
}

is_own() { # PATH
    case $own in *"$newline$1$newline"*) return 0 ;; esac
    [ "$1" ] && is_own "${1%/*}"
}

# Prints a process, other than the daemon's, that has a file or its working directory on the disk.
other_user() {
    links=$(find /proc/[0-9]*/cwd /proc/[0-9]*/root /proc/[0-9]*/exe /proc/[0-9]*/fd /proc/[0-9]*/map_files \
        -maxdepth 1 -type l -printf '%p %l/\n' 2>/dev/null | grep -F -- " $place/" | cut -d' ' -f1)
    [ "$links" ] || return 0
    daemon=$(daemon_processes)
    for link in $links; do
        pid=${link#/proc/}
        pid=${pid%%/*}
        case " $daemon " in *" $pid "*) continue ;; esac
        # In a container, the same path can be on another disk.
        [ "$(stat -Lc %d "$link" 2>/dev/null)" = "$(stat -c %d -- "$place")" ] || continue
        echo "process $pid ($(cat "/proc/$pid/comm"))"
        return
    done
}

# Finds the users that /proc does not show, such as those outside a container: the kernel only lets go
# of the file system if there are none.
check_remount() {
    command -v xfs_io >/dev/null || answer "shared xfs_io is not installed"
    trap '' HUP INT TERM PIPE
    # A loop device can vanish when its last user has gone.
    exec 8<"$source"
    umount "$place" 2>/dev/null || answer "shared $place cannot be unmounted"
    if [ -e "/sys/fs/$type/$(basename "$(realpath "$source")")" ]; then hidden=1; else hidden=; fi
    case $propagation in private | shared) options=$options,$propagation ;; esac
    mount -t "$type" -o "$options" "$source" "$place" >&2 || exit 1
    [ -z "$hidden" ] || answer "shared $place is also mounted outside this host's processes"
}

! grep -q '^ordeal-disk ' /proc/mounts || answer layer
until [ -d "$folder" ]; do folder=$(dirname -- "$folder"); done
place=$(findmnt -no TARGET -T "$folder" | tail -n 1)
read -r id device root type propagation options source <<END
$(findmnt -rno ID,MAJ:MIN,FSROOT,FSTYPE,PROPAGATION,OPTIONS,SOURCE -T "$folder" | tail -n 1)
END
if [ -z "$source" ] || [ ! -d "$place" ]; then answer "shared the mount of $folder is unknown"; fi
[ "$place" != / ] || answer "shared $folder is on the root file system"
[ "$root" = / ] || answer "shared $place is only a part of a file system"
case $type in ext4 | xfs) ;; *) answer "shared $place is $type, not ext4 or xfs" ;; esac
[ "$(mountpoint -x "$source" 2>/dev/null)" = "$device" ] || answer "shared this host has no device for $place"

find / -maxdepth 0 -printf '' 2>/dev/null || answer "shared the users of $place are unknown without GNU find"
other=$(other_mount)
[ -z "$other" ] || answer "shared $place $other"

own=$newline$(printf '%s\n' "$@" && realpath -m -- "$@")$newline
case $checks in *files*) is_own "$place" || check_files "$place" ;; esac

# The harness's own commands, such as a probe, can use the disk for a moment.
for _ in 1 2 3 4 5; do
    other=$(other_user)
    [ "$other" ] || break
    sleep 0.2
done
[ -z "$other" ] || answer "used $other uses $place"

case $checks in *remount*) check_remount ;; esac
answer own
