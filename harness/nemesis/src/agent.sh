# The agent: installs faults on a node and undoes them, with a watchdog in case the harness dies.
#
# Before a fault changes anything, it writes how to undo the change to $home/undo/ID, one per line:
#     chain FAMILY        remove the fault's chain of iptables rules
#     wake PIDFILE        resume a paused daemon
#     resume PIDFILE      the same; until then, no other fault resumes it
#     start PIDFILE       start a daemon again with its previous command
#     down PIDFILE        the same; until then, no other fault starts it
#     end PIDFILE         stop a helper process of the agent
#     qdisc DEVICE        remove the traffic shaping of a device
#     queue PIDFILE       stop the packet engine and remove its rules
#     remove FILE         remove a file
#     mount KIND DEVICE PLACE     mount a file system again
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

# ---- iptables: each fault has a chain of its own, which is added and removed in one transaction

family_of() {
    case $1 in *:*) echo 6 ;; *) echo 4 ;; esac
}

rules() { # FAMILY ARGS...
    family=$1
    shift
    case $family in 6) ip6tables -w 10 "$@" ;; *) iptables -w 10 "$@" ;; esac
}

has() { rules "$@" 2>/dev/null; }

apply_rules() { # FAMILY LINES
    "ip${1#4}tables-restore" -w 10 --noflush <<END
*filter
$2
COMMIT
END
}

# Sets `listed` to all rules, with their counters.
list_rules() { # FAMILY
    listed=$(exec "ip${1#4}tables" -w 10 -v -S)$newline
}

is_listed() { # TEXT
    case $listed in *"$1"*) ;; *) return 1 ;; esac
}

# Removes a fault's chain. Prints the number of dropped packets.
undo_chain() { # FAMILY
    chain=ORDEAL-$id
    list_rules "$1" || return 1
    # The fault was shorter than recorded if something else has removed its rules.
    is_listed "-N $chain$newline" || { echo absent; return 0; }
    dropped=0
    jumps=
    IFS=$newline
    for rule in $listed; do
        case "$rule " in
        "-A INPUT "*"-j $chain "*) jumps="$jumps-D INPUT -j $chain$newline" ;;
        "-A $chain "*"-j DROP "*)
            counters=${rule#* -c }
            dropped=$((dropped + ${counters%% *}))
            ;;
        esac
    done
    unset IFS
    # This only succeeds if the chain is gone.
    apply_rules "$1" "$jumps-F $chain$newline-X $chain" || return 1
    if [ "$jumps" ]; then echo "dropped $dropped"; else echo absent; fi
}

# ---- undoing

# Prints the other faults that have this undo step. One without a lease may never be healed.
holders() { # LINE
    for other in "$home"/undo/*; do
        other=${other##*/}
        [ "$other" != "$id" ] && [ -e "$home/lease.${other%-*}" ] &&
            grep -qsxF -- "$1" "$home/undo/$other" && echo "$other"
    done
}

is_held() { [ "$(holders "$1")" ]; }

# Succeeds if a trigger has frozen the daemon. Removing that trigger resumes it.
is_frozen() { # PIDFILE
    holders "thaw $1" | while read -r trigger; do "$injector" wait "$trigger" 0 2>/dev/null; done | grep -q .
}

undo_wake() { undo_resume "$1"; }

undo_resume() { # PIDFILE
    ! is_held "resume $1" && ! is_frozen "$1" || return 0
    sh "$home/daemon" resume "$1" >/dev/null
}

# A pause ends with its process, so it must not keep the next one paused.
start_again() { # PIDFILE
    if is_held "resume $1" && [ "$(sh "$home/daemon" status "$1")" = stopped ]; then
        grep -lxF -- "resume $1" "$home"/undo/* | xargs -r sed -i 's/^resume /wake /'
    fi
    sh "$home/daemon" again "$1" >/dev/null
}

undo_down() { undo_start "$1"; }

undo_start() { # PIDFILE
    ! is_held "down $1" || return 0
    exits=$(cat -- "$1.exits" 2>/dev/null)
    start_again "$1" && return
    # If the daemon started and exited at once, the fault is healed and the exit is blamed on the system.
    [ "$(cat -- "$1.exits" 2>/dev/null)" != "$exits" ] && tail -n 1 -- "$1.exits" | grep -qvx '12[67]'
}

undo_end() { # PIDFILE
    sh "$home/daemon" kill "$1" >/dev/null && rm -f -- "$1" "$1".*
}

undo_qdisc() { # DEVICE
    tc qdisc del dev "$1" root 2>/dev/null
    ! is_shaped "$1"
}

undo_queue() { # PIDFILE
    for family in 4 6; do
        has $family -nL ORDEAL-OUT >/dev/null || continue
        while has $family -D OUTPUT -j ORDEAL-OUT; do :; done
        rules $family -F ORDEAL-OUT && rules $family -X ORDEAL-OUT || return 1
    done
    # The fault was shorter than recorded if the program has ended.
    sh "$home/daemon" status "$1" | grep -q '^running' || echo absent
    awk '$1 == 77 {print "overflow", $6 + $7}' /proc/net/netfilter/nfnetlink_queue 2>/dev/null
    undo_end "$1"
}

undo_remove() { # FILE
    rm -f -- "$1" && [ ! -e "$1" ]
}

undo_mount() { # "KIND DEVICE PLACE"
    set -- $1
    # A file system that was shut down and is still mounted fails every write.
    if mountpoint -q "$3" && ! { touch -- "$3/.ordeal" 2>/dev/null && rm -f -- "$3/.ordeal"; }; then
        unmount "$3" || return 1
    fi
    mountpoint -q "$3" || mount -t "$1" "$2" "$3"
}

undo_rule() {
    removed=$("$injector" remove "$id") && { echo "$removed"; return; }
    # An injector that has ended has no rules.
    ! "$injector" check 2>/dev/null && echo absent
}

undo_thaw() { # PIDFILE
    # Does nothing if the trigger has not fired, or if a fault has paused the daemon since.
    [ "$removed" != unfired ] && ! grep -qsxF -- "resume $1" "$home"/undo/* || return 0
    undo_resume "$1"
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
    [ $# = 0 ] || systemctl start "$@"
}

# ---- shared functions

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

is_shaped() { # DEVICE
    case $(tc qdisc show dev "$1" 2>/dev/null) in *" d1: "*) ;; *) return 1 ;; esac
}

uptime_ms() {
    read -r up _ </proc/uptime
    echo "${up%.*}${up#*.}0"
}

now_ms() { date +%s%3N; }

set_clock() { # MILLISECONDS; verified to 2 seconds
    date -s "@$(($1 / 1000)).$(printf %03d $(($1 % 1000)))" >/dev/null || return 1
    off=$(($(now_ms) - $1))
    [ "${off#-}" -lt 2000 ]
}

has_netem() { unshare --net tc qdisc add dev lo root netem delay 1ms 2>/dev/null; }

has_packet_engine() {
    [ -x "$injector" ] && unshare --net iptables -A OUTPUT -j NFQUEUE --queue-num 1 --queue-bypass 2>/dev/null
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
    shape)
        has_netem || has_packet_engine ||
            fail "unsupported: this kernel has no netem; run as root: modprobe sch_netem"
        ;;
    cut-power)
        has_disk_layer || command -v xfs_io >/dev/null ||
            fail "unsupported: xfs_io is not installed; run: apt-get install -y xfsprogs"
        ;;
    clock)
        has_virtual_clock || has_own_clock ||
            fail "unsupported: this node shares the clock of its host; only a run with clock faults gives it a virtual one"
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

note() { # LINE...
    check_lease "${id%-*}"
    printf '%s\n' "$@" >>"$home/undo/$id" || fail "cannot record how to undo fault $id"
}

# Undoes fault $id. Keeps its file if a step fails.
heal() {
    [ -e "$home/undo/$id" ] || { echo absent; return 0; }
    healed=0
    while read -r what rest; do
        case $what in
        chain | wake | resume | start | down | end | qdisc | queue | remove | mount | rule | thaw | command | clock) "undo_$what" "$rest" || healed=1 ;;
        *) echo "unknown undo step: $what" >&2; healed=1 ;;
        esac
    done <"$home/undo/$id"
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
        all:* | "${id%-*}:$id") heal >/dev/null && echo "$id" || all_healed=1 ;;
        esac
    done
    return $all_healed
}

# Runs a function under the node's lock. Background processes do not inherit the lock.
locked() { # FUNCTION ARGS...
    (
        flock 9 && "$@" 9>&-
    ) 9>"$home/lock"
}

# ---- faults

drop() { # CONTROL SHARE ADDRESS...
    control=$1
    chance=
    [ "$2" = 1 ] || chance="-m statistic --mode random --probability $2"
    shift 2
    ipv4=
    ipv6=
    for address; do
        case $address in
        "$control") ;;
        *:*) ipv6="$ipv6 $address" ;;
        *) ipv4="$ipv4 $address" ;;
        esac
    done
    [ -z "$ipv4" ] || drop_family 4 "$ipv4"
    [ -z "$ipv6" ] || drop_family 6 "$ipv6"
}

drop_family() { # FAMILY "ADDRESS..."
    chain=ORDEAL-$id
    lines="-N $chain$newline-I INPUT 1 -j $chain"
    for address in $2; do lines="$lines$newline-A $chain -s $address $chance -j DROP"; done
    note "chain $1" || exit 1
    if ! apply_rules "$1" "$lines"; then
        # Nothing has changed, so there is nothing to undo.
        sed -i '$d' "$home/undo/$id"
        fail "cannot create the chain $chain"
    fi
    list_rules "$1" && is_listed "-j $chain" || fail "the chain $chain is not in use"
    for address in $2; do
        is_listed "-A $chain -s $address/" || fail "the rule for $address is missing"
    done
}

# Prints the addresses that still respond. Each attempt costs two processes, so only the first address
# of a long list is tried; the rules for all of them have been read back.
probe() { # ADDRESS...
    [ $# -le 8 ] || set -- "$1"
    for address; do
        {
            timeout 0.3 bash -c "exec 3<>/dev/tcp/\$0/22" "$address" 2>/dev/null
            [ $? = 124 ] || echo "$address"
        } &
    done
    wait
}

# Applies netem to packets for the other nodes only: they alone use band 4 of the queue.
shape() { # NETEM-ARGUMENT... -- ADDRESS...
    netem=
    while [ "$1" != -- ]; do
        netem="$netem $1"
        shift
    done
    shift
    can shape
    has_netem || { queue "$netem" "$@"; return; }
    device=$(ip -o route get "$1" | sed -n 's/.* dev \([^ ]*\).*/\1/p')
    [ "$device" ] || fail "no route to $1"
    ! is_shaped "$device" || fail "busy: another packet fault is active on $device"
    note "qdisc $device"
    tc qdisc replace dev "$device" root handle d1: prio bands 4 || exit 1
    tc qdisc add dev "$device" parent d1:4 handle d2: netem $netem || exit 1
    for address; do
        case $(family_of "$address") in
        6) tc filter add dev "$device" parent d1: protocol ipv6 prio 2 u32 match ip6 dst "$address/128" flowid d1:4 ;;
        *) tc filter add dev "$device" parent d1: protocol ip prio 1 u32 match ip dst "$address/32" flowid d1:4 ;;
        esac || exit 1
    done
    case $(tc qdisc show dev "$device") in *"netem d2: "*) ;; *) fail "the netem queue is missing" ;; esac
}

# Does the same without netem: the injector shapes the packets. They pass freely if it exits.
queue() { # "NETEM-ARGUMENT..." ADDRESS...
    netem=$1
    shift
    for family in 4 6; do
        ! has $family -nL ORDEAL-OUT >/dev/null || fail "busy: another packet fault is active"
    done
    note "queue $home/helpers/$id"
    # shellcheck disable=SC2086  # netem is a list of words
    sh "$home/daemon" start "$home/helpers/$id" "$home/helpers/$id.log" / "$injector" packets 77 $netem >/dev/null || exit 1
    until grep -qx ready "$home/helpers/$id.log"; do
        sh "$home/daemon" status "$home/helpers/$id" | grep -q '^running' ||
            fail "the packet engine has ended: $(cat "$home/helpers/$id.log")"
        sleep 0.01
    done
    for address; do
        family=$(family_of "$address")
        if ! has "$family" -nL ORDEAL-OUT >/dev/null; then
            # Copies that the program sends have a mark.
            rules "$family" -N ORDEAL-OUT && rules "$family" -A ORDEAL-OUT -m mark --mark 0x7a11 -j RETURN &&
                rules "$family" -I OUTPUT 1 -j ORDEAL-OUT || exit 1
        fi
        rules "$family" -A ORDEAL-OUT -d "$address" -j NFQUEUE --queue-num 77 --queue-bypass || exit 1
    done
}

inject() { # RULE [UNDO-STEP]
    [ -d "$home/injector" ] || fail "unsupported: this fault must be listed in the playbook of the run"
    note rule ${2+"$2"} && "$injector" add "$id" "$1"
}

shift_virtual_clock() { # RULE [MILLISECONDS]; a jump is verified with a process on the same clock
    inject "$1" || exit 1
    [ $# = 2 ] || return 0
    before=$(now_ms)
    seen=$(($("$injector" exec date +%s%3N) - $2))
    [ "$seen" -ge $((before - 1)) ] && [ "$seen" -le $(($(now_ms) + 1)) ] || fail "the clock did not change"
}

fill() { # FOLDER MB_MAX
    ! has_disk_layer || { locked inject '{"disk": {"full": true}}'; return; }
    # Not in the data folder, where the system might trip over the file.
    set -- "$(findmnt -no TARGET -T "$(existing "$1")" | tail -n 1)" "$2"
    free=$(df -Pm -- "$1" | awk 'NR == 2 {print $4}')
    [ "$free" ] && [ "$free" -le "$2" ] ||
        fail "unsupported: ${free:-?} MB are free in $1, more than the limit of $2 MB; put the data on a small disk of its own (ordeal lab up --disk 256)"
    note "remove $1/.ordeal-ballast.$id"
    for block in 1M 4k 512; do
        dd if=/dev/zero bs=$block oflag=append conv=notrunc of="$1/.ordeal-ballast.$id" 2>/dev/null
    done
    if head -c 65536 /dev/zero >"$1/.ordeal-try.$id" 2>/dev/null; then full=; else full=1; fi
    rm -f -- "$1/.ordeal-try.$id"
    [ "$full" ] || fail "$1 is not full"
}

# Succeeds if a folder is on a whole file system other than the root's. A bind mount is not: to shut it
# down would stop the disk that it is taken from.
is_own_disk() { # FOLDER
    [ "$(findmnt -no FSROOT -T "$1" | tail -n 1)" = / ] && [ "$(stat -c %d -- "$1")" != "$(stat -c %d /)" ]
}

# Starts the daemon again, unless another fault keeps it down. Healing that fault starts it then.
start() { # PIDFILE
    if is_held "down $1"; then echo held; else start_again "$1"; fi
}

# Discards unsynced writes, as a power cut does: kills the daemon, shuts down the file system
# without flushing its journal, and mounts it again. The injector's file system, if it is
# mounted, undoes the writes itself. The lock waits for a heal that is about to start the daemon.
cut_power() { # PIDFILE FOLDER UNSYNCED SEED [posix]
    if has_disk_layer; then
        locked note "down $1" || exit 1
        sh "$home/daemon" kill "$1" >/dev/null && "$injector" cut-power "$3" "$4" ${5+"$5"}
        return
    fi
    [ $# = 4 ] || fail "unsupported: strict must be set in the playbook of the run"
    [ "$3" = lost ] || fail "unsupported: $3 writes only work in a run whose playbook has them"
    can cut-power
    set -- "$1" $(df --output=source,target,fstype -- "$(existing "$2")" | tail -n 1)
    is_own_disk "${3:-/}" ||
        fail "unsupported: the data shares its file system with the host; put it on a disk of its own (ordeal lab up --disk 256)"
    locked note "mount $4 $2 $3" "down $1" || exit 1
    # The daemon must die first: on ext4, an fsync during the shutdown can succeed and still be lost.
    sh "$home/daemon" kill "$1" >/dev/null || exit 1
    xfs_io -x -c shutdown "$3" || fail "unsupported: the file system on $3 ($4) cannot be shut down"
    unmount "$3" && mount -t "$4" "$2" "$3" || fail "cannot mount $3 again"
    echo "unsynced writes in $3 are lost"
}

# Copies files while the daemon is paused, and restores them later after killing it.
rollback() { # PIDFILE FILES SECONDS DATA-FOLDER...
    copy=/var/tmp/ordeal-rollback.$id
    sh "$home/daemon" status "$1" | grep -q '^running' || fail "busy: its daemon is stopped or paused"
    note "remove $copy" "resume $1" "down $1"
    sh "$home/daemon" pause "$1" >/dev/null || exit 1
    IFS=
    check_confined "$@"
    (umask 077 && set -C && tar --sparse -cP -- $2 >"$copy") || fail "cannot copy $2"
    sed -i 's/^resume /wake /' "$home/undo/$id" || exit 1
    undo_resume "$1" && sleep "$3" && locked restore "$@"
}

# Fails unless a path is in a data folder. Links, and patterns that match `..`, can lead outside.
check_inside() { # PATH DATA-FOLDER...
    path=$1
    shift
    [ ! -L "$path" ] || fail "cannot damage $path: it is a symbolic link; name its target"
    real=$(realpath -m -- "$path") || exit 1
    for folder; do
        folder=$(realpath -m -- "$folder") || exit 1
        case $real/ in "$folder"/*) return 0 ;; esac
    done
    fail "cannot damage $path: $real is outside the system's data folders"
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
    tar -xPf "$2" && find $1 -xdev \( -type f -o -type d \) -exec sync {} +
}

damage() { # PIDFILE FILES truncate|flip PER_MILLE BYTES DATA-FOLDER...
    locked note "down $1" || exit 1
    sh "$home/daemon" kill "$1" >/dev/null || exit 1
    IFS=
    file=$(ls -1td -- $2 2>/dev/null | head -n 1)
    unset IFS
    [ -f "$file" ] || fail "no file matches $2"
    (shift 5 && check_inside "$file" "$@") || exit 1
    size=$(stat -c %s -- "$file")
    [ "$size" -gt 0 ] || fail "$file is empty"
    case $3 in
    truncate)
        left=$((size > $5 ? size - $5 : 0))
        truncate -s "$left" -- "$file" || exit 1
        echo "$file was cut from $size to $left bytes"
        ;;
    flip)
        at=$((size * $4 / 1000))
        old=$(($(od -An -tu1 -j "$at" -N 1 -- "$file")))
        printf "\\$(printf %03o $((old ^ 4)))" | dd of="$file" bs=1 seek="$at" conv=notrunc 2>/dev/null
        [ "$(($(od -An -tu1 -j "$at" -N 1 -- "$file")))" = $((old ^ 4)) ] || fail "$file did not change"
        echo "one bit of byte $at of $size was flipped in $file"
        ;;
    esac
    sync "$file"
}

[ -d "$home/helpers" ] || mkdir -p "$home/undo" "$home/helpers" || exit 1
case $verb in
note) # ID LINE: the lock waits for a command that is about to start the daemon
    id=$1
    locked note "$2"
    ;;
start) # ID PIDFILE
    id=$1
    locked start "$2"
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
drop) # ID CONTROL SHARE ADDRESS...: drops packets; a partition has SHARE 1
    id=$1
    shift
    locked drop "$@" || exit 1
    [ "$2" != 1 ] || { shift 2; probe "$@"; }
    ;;
shape) # ID NETEM-ARGUMENT... -- ADDRESS...
    id=$1
    shift
    locked shape "$@"
    ;;
pulse) # ID PIDFILE PAUSED RUNNING: pauses the daemon again and again (both in seconds)
    id=$1
    sh "$home/daemon" status "$2" | grep -q '^running' || fail "busy: its daemon is stopped or paused"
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
    free=$(awk '$1 == "MemAvailable:" {print int($2 / 1024)}' /proc/meminfo)
    [ "$free" -gt $(($2 + 64)) ] || fail "unsupported: only $free MB of memory are free"
    note "remove /dev/shm/ordeal.$id"
    head -c "$2"M /dev/zero >"/dev/shm/ordeal.$id"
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
damage) # ID PIDFILE FILES HOW PER_MILLE BYTES DATA-FOLDER...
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
    exec "$injector" wait "$1" 5000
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
    can clock
    ! has_virtual_clock || { locked shift_virtual_clock "$@"; exit; }
    [ $# = 2 ] || fail "unsupported: strobe and rate only work in a run whose playbook has them"
    # A second jump would record the wrong time as the one to restore.
    ! grep -qs '^clock ' "$home"/undo/* || fail "busy: another clock fault is active"
    # Time services are stopped but not disabled, so that a reboot starts them again.
    services=$(systemctl list-units --plain --no-legend --state=active chrony.service chronyd.service \
        systemd-timesyncd.service ntpsec.service ntp.service ntpd.service openntpd.service 2>/dev/null | cut -d' ' -f1)
    note "clock $(uptime_ms) $(now_ms) $(echo $services)"
    # shellcheck disable=SC2086  # a list of names
    [ -z "$services" ] || systemctl stop $services || fail "cannot stop the time services: $services"
    set_clock $(($(now_ms) + $2)) || fail "the clock did not change"
    ;;
heal) # ID
    id=$1
    locked heal
    ;;
heal-all) # TAG
    locked heal_all "$1"
    ;;
outstanding)
    ls "$home/undo"
    ;;
watch) # TAG SECONDS
    # The injector belongs to the run that has started it, whose watchdog is the first.
    [ ! -d "$home/injector" ] || [ -e "$home/injector/tag" ] || echo "$1" >"$home/injector/tag"
    echo start >"$home/lease.$1"
    setsid sh "$0" watchdog "$1" "$2" </dev/null >>"$home/watchdog.log" 2>&1 &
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
