# The agent: installs faults on a node and undoes them, with a watchdog in case the harness dies.
# The harness puts the scripts in agent/ in front of this file. Each line on stdout is a
# reply that agent/reply.rs defines.
#
# Before a fault changes anything, it writes how to undo the change to $home/undo/ID, one per line:
#     chain FAMILY        remove the fault's iptables rules for incoming packets
#     outgoing FAMILY     the same for outgoing packets
#     wake PIDFILE        resume a paused daemon
#     resume PIDFILE      the same; until then, no other fault resumes it
#     start PIDFILE       start a daemon again with its previous command
#     down PIDFILE        the same; until then, no other fault starts it
#     end PIDFILE         stop a helper process of the agent
#     qdisc DEVICE        remove the traffic shaping of a device
#     queue PIDFILE       stop the packet engine
#     remove FILE         remove a file
#     remount KIND DEVICE OPTIONS PLACE   mount a file system again
#     mount KIND DEVICE PLACE             the same with default options, as version 0.1.0 records it
#     rule                remove the fault's rule from the injector
#     thaw PIDFILE        resume a daemon that a trigger may have frozen; no other fault does so
#     command ID          run the command that heals a user-defined fault
#     clock UPTIME NOW SERVICE...     correct the clock, which showed NOW at UPTIME (both in
#                                 milliseconds), and start the time services
# A fault's ID is TAG-NUMBER, where TAG identifies a harness. `heal` runs the lines of such a file,
# verifies the result, and removes the file if all succeeded. The watchdog heals all faults of a TAG
# when heartbeats from that harness stop. It counts seconds itself, because a fault may have changed
# the clock.
set -u
home=/run/ordeal
injector=/opt/ordeal/ordeal-injector
newline='
'
verb=$1
shift

fail() {
    echo "$*" >&2
    exit 1
}

reply() { printf '%s\n' "$*"; }

refuse() { # unsupported|busy REASON
    reply "$@"
    exit 1
}

# Calls a function with the pidfile of a daemon, or with those of its roles.
each_daemon() { # FUNCTION PIDFILE
    [ -s "$2.roles" ] || { "$1" "$2"; return; }
    each_failed=0
    while IFS= read -r each_pidfile <&7; do "$1" "$each_pidfile" 7<&- || each_failed=1; done 7<"$2.roles"
    return "$each_failed"
}

# ---- undoing

undo_wake() { each_daemon undo_resume "$1"; }

undo_resume() { # PIDFILE
    ! is_spared resume "$1" || return 0
    sh "$home/daemon" resume "$1" >/dev/null
}

start_again() { # PIDFILE
    if [ "$ended_pauses" ] && [ "$(sh "$home/daemon" status "$1")" = stopped ]; then
        echo "$ended_pauses" | while read -r pause pidfile; do
            [ "$pidfile" != "$1" ] || sed -i 's/^resume /wake /' "$home/undo/$pause"
        done
    fi
    exits=$(cat -- "$1.exits" 2>/dev/null)
    sh "$home/daemon" again "$1" >/dev/null && return
    # If the daemon started and exited at once, the exit is blamed on the system.
    [ "$(cat -- "$1.exits" 2>/dev/null)" != "$exits" ] && tail -n 1 -- "$1.exits" | grep -qvx '12[67]'
}

undo_down() { start "$1"; }

undo_start() { start "$1"; }

undo_end() { # PIDFILE
    sh "$home/daemon" kill "$1" >/dev/null && rm -f -- "$1" "$1".*
}

undo_remove() { # FILE
    rm -f -- "$1" && [ ! -e "$1" ]
}

undo_rule() {
    removed=$("$injector" remove "$id") && { [ -z "$removed" ] || reply "$removed"; return; }
    # An injector that has ended has no rules.
    ! "$injector" check 2>/dev/null && reply absent
}

undo_thaw() { # PIDFILE
    [ "$removed" = unfired ] || undo_resume "$1"
}

# Runs a command of a user-defined fault. Its errors go through a file, because a background process
# would otherwise keep the session open.
run_command() { # FILE
    sh "$1" </dev/null >/dev/null 2>"$1.log"
    code=$?
    cat -- "$1.log" >&2
    return "$code"
}

# Succeeds if a user-defined fault is active. A process takes a moment to start or to end, so this
# polls for up to a second until it gets the expected answer.
verify_command() { # FILE active|healed
    for _ in 1 2 3 4 5; do
        run_command "$1" 2>/dev/null
        case $?:$2 in 0:active | [!0]*:healed) return "$code" ;; esac
        sleep 0.2
    done
    run_command "$1"
}

undo_command() { # ID
    set -- "$home/commands/$1"
    run_command "$1.heal"
    heal_code=$?
    verify_command "$1.verify" healed 2>/dev/null
    # `heal` may fail if the fault never began or has ended by itself, so `verify` decides if it can run.
    case $? in
    0) echo "still active, according to the command in $1.verify: $(cat "$1.verify")" >&2; return 1 ;;
    126 | 127) [ "$heal_code" = 0 ] || return 1 ;;
    esac
    rm -f -- "$1".*
}

undo_clock() { # "UPTIME NOW SERVICE..."
    set -- $1
    correct=$(($2 + $(uptime_ms) - $1))
    set_clock "$correct" || return 1
    shift 2
    [ $# = 0 ] || systemctl start "$@" >&2
}

# ---- shared functions

is_running() { # PIDFILE
    case $(sh "$home/daemon" status "$1") in running*) ;; *) return 1 ;; esac
}

# Sets `answer` to the injector's answer to a request.
ask_injector() { # ARGUMENT...
    answer=$("$injector" "$@" 2>&1) && return
    case $answer in "unsupported: "* | "busy: "*) refuse "${answer%%:*}" "${answer#*: }" ;; *) fail "$answer" ;; esac
}

uptime_ms() {
    read -r up _ </proc/uptime
    echo "${up%.*}${up#*.}0"
}

# The `date` of uutils has no %3N.
now_ms() { echo $(($(date +%s%N) / 1000000)); }

set_clock() { # MILLISECONDS; verified to 2 seconds
    date -s "@$(($1 / 1000)).$(printf %03d $(($1 % 1000)))" >/dev/null 2>&1 ||
        date -s "@$((($1 + 500) / 1000))" >/dev/null || return 1 # older uutils take only whole seconds
    off=$(($(now_ms) - $1))
    [ "${off#-}" -lt 2000 ]
}

has_disk_layer() { grep -q '^ordeal-disk ' /proc/mounts; }

has_virtual_clock() { ls "$home"/daemons/*.launcher >/dev/null 2>&1; }

# Needs CAP_SYS_TIME. A privileged container has that too, but is not in the first PID namespace.
has_own_clock() {
    [ $((0x$(sed -n 's/^CapEff:[^0-9a-f]*//p' /proc/self/status) >> 25 & 1)) = 1 ] &&
        [ "$(readlink /proc/self/ns/pid)" = 'pid:[4026531836]' ]
}

# Fails with the reason if this host does not support a command.
can() { # VERB
    case $1 in
    queue)
        has_packet_queue || refuse unsupported "netem cannot be used, and iptables has no NFQUEUE; run as root: modprobe sch_netem, or modprobe xt_NFQUEUE"
        ;;
    cut-power)
        has_disk_layer || command -v xfs_io >/dev/null ||
            refuse unsupported "xfs_io is not installed; run: apt-get install -y xfsprogs"
        ;;
    clock)
        has_virtual_clock || has_own_clock ||
            refuse unsupported "this node shares the clock of its host; only a run with clock faults gives it a virtual one"
        ;;
    esac
}

helper() { # ARGV...: runs a command in the background until the fault is healed
    note "end $home/helpers/$id"
    sh "$home/daemon" start "$home/helpers/$id" "$home/helpers/log" / "$@" >/dev/null
}

check_lease() { # TAG
    [ -e "$home/lease.$1" ] || fail "the watchdog has stopped: it received no heartbeat in time"
}

print_step() { printf '%s %s\n' "${undo_line%% *}" "$1"; }

# A daemon with roles gets a step for each, so that faults on a role and on the whole node see each other.
note() { # LINE...
    check_lease "${id%-*}"
    undo_lines=$(for undo_line; do
        case ${undo_line%% *} in
        wake | resume | start | down | thaw) each_daemon print_step "${undo_line#* }" ;;
        *) printf '%s\n' "$undo_line" ;;
        esac
    done)
    printf '%s\n' "$undo_lines" >>"$home/undo/$id" || fail "cannot record how to undo fault $id"
}

# Undoes fault $id. Keeps its file if a step fails.
heal() {
    [ -e "$home/undo/$id" ] || { reply absent; return 0; }
    healed=0 removed=
    while read -r what rest; do
        case $what in
        chain | outgoing | wake | resume | start | down | end | qdisc | queue | remove | mount | remount | rule | thaw | command | clock) "undo_$what" "$rest" || healed=1 ;;
        *) echo "unknown undo step: $what" >&2; healed=1 ;;
        esac
    done <"$home/undo/$id"
    # The injector reports the starts before its last failed call, which is more exact.
    case $removed in
    *starts*) ;;
    *) [ ! -e "$home/daemons/starts" ] || reply starts "$(wc -l <"$home/daemons/starts")" ;;
    esac
    [ "$healed" = 0 ] && rm -f -- "$home/undo/$id"
}

# Heals every fault of a TAG and ends its watchdog. "all" means every tag.
heal_all() { # TAG
    if [ -d "$home/injector" ]; then
        case $1 in all | "$(cat "$home/injector/tag" 2>/dev/null)") sh "$home/injector.sh" stop || { heal_each "$1"; return 1; } ;; esac
    fi
    heal_each "$1" || return 1
    case $1 in all) rm -f -- "$home"/lease.* ;; *) rm -f -- "$home/lease.$1" ;; esac
    # A command of the killed harness may have begun a fault meanwhile. None can begin without a lease.
    heal_each "$1"
}

heal_each() { # TAG
    all_healed=0
    for file in "$home"/undo/*; do
        id=${file##*/}
        [ -e "$file" ] || continue
        case $1:$id in
        all:* | "${id%-*}:$id") heal >/dev/null && reply healed "$id" || all_healed=1 ;;
        esac
    done
    return $all_healed
}

# Runs a function under the node's lock. Background processes do not inherit the lock.
locked() { # FUNCTION ARGS...
    (
        flock 9 && check_decision && "$@" 9>&-
    ) 9>"$home/lock"
}

# ---- faults

inject() { # RULE [UNDO-STEP]
    [ -d "$home/injector" ] || refuse unsupported "this fault must be listed in the playbook of the run"
    note rule ${2+"$2"} && ask_injector add "$id" "$1"
}

shift_virtual_clock() { # RULE [MILLISECONDS]; a jump is verified with a process on the same clock
    inject "$1" || exit 1
    [ $# = 2 ] || return 0
    before=$(now_ms)
    seen=$(($("$injector" exec date +%s%N) / 1000000 - $2))
    [ "$seen" -ge $((before - 1)) ] && [ "$seen" -le $(($(now_ms) + 1)) ] || fail "the clock did not change"
}

shift_clock() { # RULE [MILLISECONDS]
    can clock
    ! has_virtual_clock || { shift_virtual_clock "$@"; return; }
    [ $# = 2 ] || refuse unsupported "strobe and rate only work in a run whose playbook has them"
    # Time services are stopped but not disabled, so that a reboot starts them again.
    services=$(systemctl list-units --plain --no-legend --state=active chrony.service chronyd.service \
        systemd-timesyncd.service ntpsec.service ntp.service ntpd.service openntpd.service 2>/dev/null | cut -d' ' -f1)
    note "clock $(uptime_ms) $(now_ms) $(echo $services)"
    # shellcheck disable=SC2086  # a list of names
    [ -z "$services" ] || systemctl stop $services >&2 || fail "cannot stop the time services: $services"
    set_clock $(($(now_ms) + $2)) || fail "the clock did not change"
    reply note "the host's real clock was set, for all its programs"
}

# Takes memory with a file in /dev/shm. Other programs keep a tenth of the memory, up to 1 GB, of a
# container's limit and of /dev/shm, so that the kernel kills none of them.
take_memory() { # MB
    spare=$({
        awk '$1 == "MemTotal:" {all = $2} $1 == "MemAvailable:" {print all / 1024, $2 / 1024, 64}' /proc/meminfo
        df -Pk /dev/shm | awk 'NR == 2 {print $2 / 1024, $4 / 1024, 0}'
        awk 'NR == 1 {all = $1} $1 == "anon" || $1 == "shmem" {used += $2}
            END {if (all ~ /^[0-9]/) print all / 1048576, (all - used) / 1048576, 64}' \
            /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory.stat 2>/dev/null
    } | awk '{keep = $1 > 10240 ? 1024 : $1 / 10; left = int($2 - (keep > $3 ? keep : $3)); print (left > 0 ? left : 0)}' |
        sort -n | head -n 1)
    [ "$spare" -ge "$1" ] || refuse unsupported "only $spare MB of memory can be taken without harm to other programs"
    note "remove /dev/shm/ordeal.$id"
    # Anybody can put a link there.
    (umask 077 && set -C && head -c "$1"M /dev/zero >"/dev/shm/ordeal.$id")
}

# Starts the daemon again, unless another fault keeps it down. Healing that fault starts it then.
start() { # PIDFILE
    is_spared start "$1" || start_again "$1"
}

# Copies files while the daemon is paused, and restores them later after killing it.
rollback() { # PIDFILE FILES SECONDS DATA-FOLDER...
    copy=/var/tmp/ordeal-rollback.$id
    is_running "$1" || refuse busy "its daemon is stopped or paused"
    IFS=
    size=$(du -skcx -- $2 2>/dev/null | awk 'END {print $1}')
    unset IFS
    [ "$(df -Pk /var/tmp | awk 'NR == 2 {print $4}')" -gt $((2 * size)) ] ||
        refuse unsupported "a copy of $2 would take more than half of the free space in /var/tmp"
    note "remove $copy" "resume $1" "down $1"
    sh "$home/daemon" pause "$1" >/dev/null || exit 1
    IFS=
    check_confined "$@"
    (umask 077 && set -C && tar --sparse -cP -- $2 >"$copy") || fail "cannot copy $2"
    sed -i 's/^resume /wake /' "$home/undo/$id" || exit 1
    undo_wake "$1" && sleep "$3" && locked restore "$@"
}

# Fails unless a path is in a data folder. Links, mounts, and patterns that match `..` can lead outside.
check_inside() { # PATH DATA-FOLDER...
    path=$1
    shift
    [ ! -L "$path" ] || fail "cannot damage $path: it is a symbolic link; name its target"
    real=$(realpath -m -- "$path") || exit 1
    for folder; do
        folder=$(realpath -m -- "$folder") || exit 1
        case $real/ in "$folder"/*) ;; *) continue ;; esac
        findmnt -lno TARGET | while read -r mounted; do
            case $mounted in "$folder"/*) ;; *) continue ;; esac
            case $real/ in "$mounted"/*) exit 1 ;; esac
            case $mounted in "$real"/*) exit 1 ;; esac
        done && return 0
    done
    fail "cannot damage $path: $real is outside the system's data folders, or has another mount"
}

# Fails if a file has a hard link outside the data folders, such as a backup made with `cp -l`.
check_links() { # FILE DATA-FOLDER...
    path=$1
    shift
    links=$(stat -c %h -- "$path")
    [ "$links" = 1 ] || [ "$(find -H "$@" -xdev -samefile "$path" | sort -u | wc -l)" -ge "$links" ] ||
        fail "cannot damage $path: it has a hard link outside the system's data folders"
}

check_confined() { # PIDFILE FILES SECONDS DATA-FOLDER...
    pattern=$2
    shift 3
    for match in $pattern; do check_inside "$match" "$@"; done
}

restore() { # PIDFILE FILES SECONDS DATA-FOLDER...
    [ -e "$copy" ] || fail "the fault was healed before the rollback"
    sh "$home/daemon" kill "$1" >/dev/null || exit 1
    check_confined "$@"
    # Healing removes $copy, which is about to become the only copy of the data.
    mv -T -- "$copy" "$copy.tar" || exit 1
    replace_files "$2" "$copy.tar" || fail "cannot restore $2; the data is saved in $copy.tar"
    rm -f -- "$copy.tar"
}

replace_files() { # FILES ARCHIVE
    for path in $1; do
        if [ -d "$path" ]; then find "$path" -xdev -mindepth 1 -delete; else rm -f -- "$path"; fi || return 1
    done
    tar -xPf "$2" && find $1 -xdev \( -type f -o -type d \) -exec sync --data {} +
}

# Prints one of the files that match a pattern and are not empty. A number chooses by the order of names.
choose_file() { # FILES newest|oldest|largest|NUMBER
    case $2 in newest) order=-1td ;; oldest) order=-1trd ;; largest) order=-1Sd ;; *) order=-1d ;; esac
    IFS=
    ls "$order" -- $1 2>/dev/null | while read -r match; do
        [ ! -f "$match" ] || [ ! -s "$match" ] || printf '%s\n' "$match"
    done | awk -v which="$2" '{all[NR - 1] = $0} END {if (NR) print all[which % NR]}'
    unset IFS
}

damage() { # PIDFILE FILES truncate|flip PER_MILLE BYTES WHICH DATA-FOLDER...
    locked note "down $1" || exit 1
    sh "$home/daemon" kill "$1" >/dev/null || exit 1
    file=$(choose_file "$2" "$6")
    [ -f "$file" ] || fail "no file matches $2, or all are empty"
    (shift 6 && check_inside "$file" "$@" && check_links "$file" "$@") || exit 1
    size=$(stat -c %s -- "$file")
    case $3 in
    truncate)
        left=$((size > $5 ? size - $5 : 0))
        truncate -s "$left" -- "$file" || exit 1
        reply note "$file was cut from $size to $left bytes"
        ;;
    flip)
        at=$((size * $4 / 1000))
        old=$(($(od -An -tu1 -j "$at" -N 1 -- "$file")))
        printf "\\$(printf %03o $((old ^ 4)))" | dd of="$file" bs=1 seek="$at" conv=notrunc 2>/dev/null
        [ "$(($(od -An -tu1 -j "$at" -N 1 -- "$file")))" = $((old ^ 4)) ] || fail "$file did not change"
        reply note "one bit of byte $at of $size was flipped in $file"
        ;;
    esac
    # Without the option, uutils calls sync(), which does not reach FUSE.
    sync --data -- "$file"
}

[ -d "$home/helpers" ] || mkdir -p "$home/undo" "$home/helpers" || exit 1
if [ "$verb" = decided ]; then # CLAIMS SPARED PAUSES VERB ARGUMENT...: see agent/claims.sh
    is_decided=1 assumed=$1 spared=$2 ended_pauses=$3 verb=$4
    shift 4
fi
case $verb in
note) # ID LINE: the lock waits for a command that is about to start the daemon
    id=$1
    locked note "$2"
    ;;
start) # ID PIDFILE
    id=$1
    locked each_daemon start "$2"
    ;;
wake) # ID PIDFILE: without the lock, whose holder may be waiting for the daemon to respond
    id=$1
    undo_wake "$2"
    ;;
clear) # ID
    : >"$home/undo/$1"
    ;;
can) # VERB
    can "$1"
    ;;
sockets) # PIDFILE
    survey_sockets "$1"
    ;;
devices) # ADDRESS...
    survey_devices "$@"
    ;;
drop) # ID [FAMILY LINES]...
    id=$1
    shift
    locked add_chains chain filter "$@"
    ;;
netem) # ID "NETEM-ARGUMENT..." "DEVICE..." "ADDRESS..." [FAMILY LINES]...
    id=$1
    shift
    locked shape_with_netem "$@"
    ;;
queue) # ID "NETEM-ARGUMENT..." [FAMILY LINES]...
    id=$1
    shift
    locked shape_with_engine "$@"
    ;;
pulse) # ID PIDFILE PAUSED RUNNING: pauses the daemon again and again (both in seconds)
    id=$1
    is_running "$2" || refuse busy "its daemon is stopped or paused"
    helper sh -c 'while :; do
        sh "$1" pause "$2" && sleep "$3"
        sh "$5" wake "$6" "$2"
        sleep "$4"
    done' pulse "$home/daemon" "$2" "$3" "$4" "$0" "$id" || exit 1
    note "wake $2"
    ;;
burn) # ID THREADS (0: one per processor)
    id=$1
    threads=$2
    [ "$threads" -gt 0 ] || threads=$(nproc)
    helper sh -c 'n=$1
        while [ "$n" -gt 1 ]; do
            (while :; do :; done) &
            n=$((n - 1))
        done
        while :; do :; done' burn "$threads"
    ;;
memory) # ID MB
    id=$1
    take_memory "$2"
    ;;
fill) # ID FOLDER MB_MAX
    id=$1
    shift
    fill "$@"
    ;;
cut-power) # ID PIDFILE FOLDER UNSYNCED SEED [posix]
    id=$1
    shift
    cut_power "$@"
    ;;
can-reboot) # TAG HOW DATA-FOLDER...
    check_reboot "$@"
    ;;
disks) # FOLDER...
    describe_disks "$@"
    ;;
save) # LOG...
    save_state "$@"
    ;;
restore) # LOG...
    restore_state "$@"
    ;;
reboot) # kernel|clean
    begin_reboot "$1"
    ;;
imitate-reboot) # ID PIDFILE FOLDER [SEED]
    id=$1
    shift
    imitate_reboot "$@"
    ;;
damage) # ID PIDFILE FILES HOW PER_MILLE BYTES WHICH DATA-FOLDER...
    id=$1
    shift
    damage "$@"
    ;;
rollback) # ID PIDFILE FILES SECONDS DATA-FOLDER...
    id=$1
    shift
    rollback "$@"
    ;;
inject) # ID RULE
    id=$1
    locked inject "$2"
    ;;
arm) # ID RULE [PIDFILE]: the pidfile of the daemon that the trigger freezes
    id=$1
    locked inject "$2" ${3+"thaw $3"}
    ;;
wait) # ID: prints the event if the trigger fires soon
    ask_injector wait "$1" 5000
    [ -z "$answer" ] || reply event "$answer"
    ;;
command) # ID INSTALL VERIFY HEAL: quoted for a shell
    id=$1
    mkdir -p "$home/commands" || exit 1
    printf '%s\n' "$2" >"$home/commands/$id.install"
    printf '%s\n' "$3" >"$home/commands/$id.verify"
    printf '%s\n' "$4" >"$home/commands/$id.heal"
    note "command $id"
    run_command "$home/commands/$id.install" || fail "the command to install the fault failed: $2"
    verify_command "$home/commands/$id.verify" active || fail "the fault has no effect, as this command says: $3"
    ;;
clock) # ID RULE [MILLISECONDS]: MILLISECONDS is given if the rule is only a jump
    id=$1
    shift
    locked shift_clock "$@"
    ;;
heal) # ID
    id=$1
    locked heal
    ;;
heal-all) # TAG
    locked heal_all "$1"
    ;;
watch) # TAG SECONDS: also reports the host's addresses
    # The injector belongs to the run that has started it, whose watchdog is the first.
    [ ! -d "$home/injector" ] || [ -e "$home/injector/tag" ] || echo "$1" >"$home/injector/tag"
    echo start >"$home/lease.$1"
    # The watchdog must not keep the login's home folder busy.
    cd / || exit 1
    sh "$home/daemon" detach - $$ || exit 1
    setsid sh "$0" watchdog "$1" "$2" </dev/null >>"$home/watchdog.log" 2>&1 &
    survey_addresses
    ;;
refresh) # TAG NUMBER
    check_lease "$1"
    echo "$2" >"$home/lease.$1"
    ;;
unwatch) # TAG
    rm -f -- "$home/lease.$1"
    ;;
watchdog) # TAG SECONDS
    last=
    silent=0
    step=$(($2 / 10))
    while [ -e "$home/lease.$1" ]; do
        read -r lease <"$home/lease.$1"
        [ "$lease" = "$last" ] && silent=$((silent + step)) || silent=0
        last=$lease
        if [ "$silent" -ge "$2" ]; then
            echo "no heartbeat from harness $1 for $2 s: healing"
            locked heal_all "$1"
        fi
        sleep "$step"
    done
    ;;
*) fail "unknown command $verb" ;;
esac
