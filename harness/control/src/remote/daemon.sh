# Manages one daemon. The pidfile holds the process id and the start time, so that another process
# that reuses the id is never signalled.
#
# The daemon's parent is a shell that waits for it. If the daemon exits and no command of this
# script stopped it, the shell adds a line with its exit code to PIDFILE.exits. PIDFILE.told names the
# process that a command is stopping, and the only exit code that the command explains, if it has one.
# PIDFILE.spans has the index of each exit, and the size of the log at the start and at the end of its process.
# The file `starts` beside the pidfiles of systems has a line for each start; see starts.rs.
# If PIDFILE.roles exists, the daemon stands for those whose pidfiles it lists.
#
# On the host of a container, ORDEAL_CONTAINER is set, and the daemon is the container's first process. The
# engine starts that, so the command is a runner, which takes the place of the parent: it writes the pidfile,
# PIDFILE.exits and PIDFILE.signal, and may start the container again until PIDFILE.halt exists. It writes
# PIDFILE.fine if the last exit was no failure, such as that of a job.
# Usage: COMMAND PIDFILE [...]; each command prints one line.
set -u
verb=$1
pidfile=$2
shift 2

# Prints /proc/PID/stat from the third field on. The second, the name, may contain spaces.
fields() {
    read -r stat 2>/dev/null <"/proc/$1/stat" || return 1
    echo "${stat##*) }"
}

# Sets `pid`, `parent` and `state` (R S D T …). Fails if the daemon is not running.
find_daemon() {
    [ -r "$pidfile" ] && read -r pid born <"$pidfile" || return 1
    set -- $(fields "$pid") || return 1
    [ $# -ge 20 ] && [ "${20}" = "$born" ] && [ "$1" != Z ] || return 1
    state=$1
    parent=$2
    [ ! -r "$pidfile.runner" ] || read -r parent <"$pidfile.runner"
}

lives() { # PID
    set -- $(fields "$1")
    [ "${1:-Z}" != Z ]
}

# Prints the daemon's processes: those in its process group, those in `all`, those with its mark in
# their environment, and the descendants of all these. The group alone is not enough, because some
# daemons start children in sessions of their own, or let them outlive their parent.
processes() { # [STATE]: leaves out processes in this state
    marked=$(grep -lszxF -- "ORDEAL_DAEMON=$pidfile${ORDEAL_CONTAINER-}" /proc/[0-9]*/environ 2>/dev/null | tr -dc '0-9\n')
    cat /proc/[0-9]*/stat 2>/dev/null | awk -v group="$pid" -v all="$all $marked" -v except="${1-}" '
        BEGIN {
            count = split(all, ids, " ")
            for (i = 1; i <= count; i++) found[ids[i]] = 1
        }
        match($0, /^[0-9]+ \(.*\) /) {
            split(substr($0, RLENGTH + 1), field, " ")
            if (field[1] == "Z") next
            living[++last] = $1
            # A traced process stops as t. One that waits for a stalled disk stops when its call returns.
            state[$1] = field[1] ~ /[tD]/ ? "T" : field[1]
            parent[$1] = field[2]
            if (field[3] == group) found[$1] = 1
        }
        END {
            do {
                more = 0
                for (id in parent)
                    if (!(id in found) && (parent[id] in found)) more = found[id] = 1
            } while (more)
            for (i = 1; i <= last; i++)
                if ((living[i] in found) && state[living[i]] != except) print living[i]
        }'
}
all=

# Waits up to $1 hundredths of a second for a condition. The time that the checks take does not count, so that a slow
# host gets longer. But the wait ends after 15 s, unless $1 is more: the harness gives up on a command after 30 s.
wait_for() {
    left=$1
    shift
    IFS=. read -r uptime _ </proc/uptime
    deadline=$((uptime + (left > 1500 ? left / 100 : 15)))
    quick=30
    until "$@"; do
        IFS=. read -r uptime _ </proc/uptime
        [ "$left" -gt 0 ] && [ "$uptime" -le "$deadline" ] || return 1
        # Each check starts processes, so a long wait checks less often.
        step=$((quick > 0 ? 1 : 8)) quick=$((quick - 1))
        left=$((left - step))
        sleep "0.0$step"
    done
}

# Succeeds once the daemon has replaced the shell that starts it, which is called `ordeal`.
begun() {
    find_daemon || return 1
    line=$(tr '\0' '\n' 2>/dev/null <"/proc/$pid/cmdline")
    case $line in
    "" | *"
ordeal
$pidfile"*) return 1 ;;
    esac
}

is_recorded() { ! lives "$parent"; }
begun_or_ended() { begun || is_recorded; }
gone() { ! (find_daemon) && [ -z "$(processes)" ] && ! is_watched; } # the cheapest check first
paused() { [ -z "$(processes T)" ]; }
awake() { find_daemon && [ "$state" != T ] && [ "$state" != t ]; }
awake_or_ended() { awake || ! find_daemon; }

# Succeeds if the shell that waits for the daemon is still there.
is_watched() { grep -qsF -- "$pidfile" "/proc/$parent/cmdline"; }

runs_or_ended() { find_daemon || [ -e "$pidfile.fine" ] || ! lives "$parent"; }
runs_or_is_left() { find_daemon || ! { read -r parent <"$pidfile.runner" && is_watched; }; }

# Waits while a runner is about to start its container, or to notice its end.
await_runner() { # [halt]
    [ -r "$pidfile.runner" ] || return 0
    [ $# = 0 ] || : >"$pidfile.halt"
    wait_for 2500 runs_or_is_left || fail "the container engine does not respond"
}

# Suspends all processes of the daemon, and sets `all`. Repeated until no new ones appear.
freeze() {
    until now=$(processes) && [ "$now" = "$all" ]; do
        all=$now
        kill -s STOP $all 2>/dev/null
    done
}

# Sets `code` to the exit code that follows the first $1. Fails if there are no more.
exits() {
    [ -s "$pidfile.exits" ] || return 1
    seen=0
    while read -r code; do
        [ "$seen" -lt "$1" ] || return 0
        seen=$((seen + 1))
    done <"$pidfile.exits"
    return 1
}

fail() {
    echo "$*" >&2
    exit 1
}

is_detached() { # PID
    while read -r group; do
        case $group in */session-*.scope) return 1 ;; esac
    done 2>/dev/null <"/proc/$1/cgroup"
    return 0
}

# Moves a process out of its login session, if systemd would kill it and its children at the logout.
detach() { # PID
    [ -d /run/systemd/system ] && ! is_detached "$1" && [ "$(cat /proc/1/comm)" = systemd ] || return 0
    [ "$(busctl get-property org.freedesktop.login1 /org/freedesktop/login1 org.freedesktop.login1.Manager \
        KillUserProcesses 2>/dev/null)" = "b true" ] || return 0
    busctl --quiet call org.freedesktop.systemd1 /org/freedesktop/systemd1 org.freedesktop.systemd1.Manager \
        StartTransientUnit 'ssa(sv)a(sa(sv))' "ordeal-$(cat /proc/sys/kernel/random/uuid).scope" fail 1 PIDs au 1 "$1" 0 &&
        wait_for 500 is_detached "$1" || fail "cannot outlast the login; set KillUserProcesses=no in /etc/systemd/logind.conf"
}

# The record of an operated daemon names its user, and then the paths that belong to that user.
hand_over() {
    account=${pidfile##*/}
    account=/var/lib/ordeal/daemons/${account%.pid}.user
    [ -s "$account" ] || return 0
    {
        read -r ORDEAL_DAEMON_USER
        # The host may have got a new operating system, and kept its data.
        id -- "$ORDEAL_DAEMON_USER" >/dev/null 2>&1 ||
            useradd --system --no-create-home --home-dir / --shell /bin/false -- "$ORDEAL_DAEMON_USER" >&2 ||
            fail "cannot create the user $ORDEAL_DAEMON_USER"
        while IFS= read -r path; do
            [ ! -e "$path" ] || chown -hR -- "$ORDEAL_DAEMON_USER:" "$(realpath -- "$path")" || exit 1
        done
    } <"$account"
    export ORDEAL_DAEMON_USER
}

# A start excludes other starts, stops and kills. Otherwise one of them could remove the pidfile of a running daemon.
take_turn() { # -x|-s
    command -v flock >/dev/null && [ -d "${pidfile%/*}" ] || return 0
    exec 7>>"$pidfile.lock"
    flock "$1" -w 20 7 || fail "another command is starting or stopping the daemon"
}

act() {
case $verb in
detach) detach "$1" ;; # PID: prints nothing
start) # LOG CWD ARGV...
    log=$1
    cwd=$2
    shift 2
    mkdir -p -- "$(dirname -- "$pidfile")" || exit 1
    take_turn -x
    await_runner
    if find_daemon; then
        echo "already $pid"
        exit 0
    fi
    mkdir -p -- "$(dirname -- "$log")" "$cwd" || exit 1
    # Arguments and logs may contain secrets.
    (umask 077 && printf '%s\0' "$log" "$cwd" "$@" >"$pidfile.start" && : >>"$log") || exit 1
    if [ "${ORDEAL_CONTAINER-}" ] && [ "${pidfile%/*}" = /run/ordeal/daemons ]; then
        rm -f -- "$pidfile" "$pidfile.halt" "$pidfile.fine"
        setsid "$@" "$pidfile" >>"$log" 2>&1 </dev/null 7>&- &
        echo $! >"$pidfile.runner"
        parent=$!
        # Not by its command line, which is empty for a moment whenever it replaces its program.
        wait_for 2500 runs_or_ended || fail "the container engine does not respond"
        lives "$parent" || [ -e "$pidfile.fine" ] || fail "the container did not start; last lines of its log: $(tail -n 3 -- "$log")"
        echo "started ${pid:-0}"
        exit 0
    fi
    # The injector leaves this link if the daemon is to run on its virtual clock.
    [ ! -L "$pidfile.launcher" ] || set -- "$pidfile.launcher" exec "$@"
    # A run that collects assertions creates this folder. The daemon may change its user.
    if [ -d /run/ordeal/assertions ]; then
        output=$(mktemp /run/ordeal/assertions/daemon.XXXXXXXXXXXXXXXX) && chmod 666 -- "$output" || exit 1
        export ANTITHESIS_SDK_LOCAL_OUTPUT="$output"
    fi
    hand_over
    detach $$
    cd -- "$cwd" || exit 1
    ulimit -n "$(ulimit -Hn)" 2>/dev/null
    rm -f -- "$pidfile"
    [ "${pidfile%/*}" != /run/ordeal/daemons ] ||
        echo $(cat "$pidfile.exits" 2>/dev/null | wc -l) $(wc -c <"$log") "$pidfile" >>/run/ordeal/daemons/starts
    setsid sh -c '
        pidfile=$1
        log=$2
        run=$3
        shift 3
        from=$(wc -c <"$log")
        setsid sh -c "$run" ordeal "$pidfile" "$@" &
        read -r stat </proc/$!/stat
        born=$(set -- ${stat##*) }; echo "${20}")
        wait $!
        code=$?
        grep -qsx -e "$! $born" -e "$! $born $code" "$pidfile.told" && exit
        echo $(cat "$pidfile.exits" 2>/dev/null | wc -l) $from $(wc -c <"$log") >>"$pidfile.spans"
        echo "$code" >>"$pidfile.exits"
    ' ordeal "$pidfile" "$log" '
        pidfile=$1
        shift
        read -r stat </proc/$$/stat
        born=$(set -- ${stat##*) }; echo "${20}")
        echo "$$ $born" >"$pidfile.new" && mv -f -- "$pidfile.new" "$pidfile" &&
            ORDEAL_DAEMON=$pidfile${ORDEAL_CONTAINER-} exec "$@"
    ' "$@" >>"$log" 2>&1 </dev/null 7>&- &
    parent=$!
    wait_for 500 begun_or_ended
    # A program that replaces itself has no command line for a moment.
    begun || { find_daemon && lives "$parent"; } || {
        # The caller tells an early exit from a failure of the host by PIDFILE.exits.
        wait_for 500 is_recorded
        fail "the daemon did not start; last lines of its log: $(tail -n 3 -- "$log")"
    }
    echo "started $pid"
    ;;
again) # start with the previous arguments
    [ -r "$pidfile.start" ] || fail "the daemon was never started on this host"
    exec xargs -0 -a "$pidfile.start" sh "$0" start "$pidfile"
    ;;
status)
    find_daemon || { echo stopped; exit 0; }
    # A traced daemon is in state t while it is paused, but also whenever it waits for its tracer.
    [ "$state" != t ] || wait_for 30 awake || find_daemon || { echo stopped; exit 0; }
    case $state in [Tt]) echo "paused $pid" ;; *) echo "running $pid" ;; esac
    ;;
processes) # the ids of the daemon's processes, and of the shell that waits for it
    find_daemon || pid=none parent=
    echo $parent $(processes)
    ;;
activity) # LOG: the milliseconds that its threads have run and have waited for a processor, the number
    # of those that wait for a disk, and a checksum of the log's last messages without their times
    find_daemon || pid=none
    news=$(tail -n 8 -- "$1" 2>/dev/null | sed -E 's/[0-9]{2}:[0-9]{2}:[0-9]{2}([.,][0-9]+)?|[0-9]{10}\.[0-9]+//g' | sort -u | cksum)
    for id in $(processes); do
        cat /proc/"$id"/task/*/schedstat /proc/"$id"/task/*/stat
    done 2>/dev/null | awk -v news="${news% *}" '
        NF == 3 { run += $1; wait += $2; is_timed = 1 }
        /\) D / { blocked++ }
        /\) R / { runnable++ }
        # Without these times, a thread that can run may as well be waiting.
        END { printf "%.0f %.0f %d %.0f\n", run / 1e6, wait / 1e6, blocked + (is_timed ? 0 : runnable), news }'
    ;;
kill)
    take_turn -s
    await_runner halt
    if ! find_daemon; then
        # A daemon that has crashed may have left children.
        pid=none parent=none
        freeze
        kill -s KILL $all 2>/dev/null
        wait_for 1000 gone || fail "processes still exist after SIGKILL:" $(processes)
        echo stopped
        exit 0
    fi
    # The daemon may still crash before the signal arrives.
    echo "$pid $born 137" >"$pidfile.told"
    freeze
    kill -s KILL $all 2>/dev/null
    wait_for 1000 gone || fail "processes still exist after SIGKILL:" $(processes)
    rm -f -- "$pidfile" "$pidfile.told"
    echo "killed $pid"
    ;;
stop) # GRACE, in hundredths of a second
    take_turn -s
    await_runner halt
    find_daemon || { echo stopped; exit 0; }
    echo "$pid $born" >"$pidfile.told"
    all=$(processes)
    kill -s CONT $all 2>/dev/null
    # The daemon itself signals children that have left its group.
    if [ -r "$pidfile.signal" ]; then kill -"$(cat -- "$pidfile.signal")" "$pid"; else kill -s TERM -- "-$pid"; fi 2>/dev/null
    if wait_for "$1" gone; then
        rm -f -- "$pidfile" "$pidfile.told"
        echo "ended $pid"
    else
        fail "timed out waiting for these processes to exit:" $(processes)
    fi
    ;;
pause)
    find_daemon || { echo stopped; exit 0; }
    freeze
    wait_for 200 paused || fail "these processes did not stop:" $(processes T)
    echo "paused $pid"
    ;;
resume)
    find_daemon || { echo stopped; exit 0; }
    kill -s CONT $(processes) 2>/dev/null
    wait_for 200 awake_or_ended || fail "process $pid did not resume"
    echo "running $pid"
    ;;
exits) # SEEN SECONDS LOG: waits until the daemon has exited on its own more than SEEN times, and prints
    # the exit code and the end of the log
    left=$(($2 > 0 ? 10 : 0))
    until exits "$1"; do
        [ "$left" -gt 0 ] || exit 0
        left=$((left - 1))
        sleep "$(($2 / 10)).$(($2 % 10))"
    done
    echo "$code"
    # 137 is SIGKILL: probably from the kernel, because memory ran out.
    [ "$code" != 137 ] || dmesg --since "1 minute ago" 2>/dev/null | grep "Killed process" | tail -n 1
    tail -n 20 -- "$3"
    ;;
*) fail "unknown command $verb" ;;
esac
}

# Acts on each daemon in PIDFILE.roles: starts and resumes them in order, and else begins with the last.
act_on_roles() {
    case $verb in again | resume) order='cat' ;; *) order='tac' ;; esac
    failed=0
    answers=$("$order" -- "$pidfile.roles" | {
        while IFS= read -r pidfile; do (act "$@" </dev/null) || failed=1; done
        exit "$failed"
    }) || exit 1
    [ "$verb" != processes ] || { echo $answers; return; }
    for word in paused running started already killed ended stopped; do
        printf '%s\n' "$answers" | grep -m 1 "^$word" && return
    done
}

case $verb in
start | exits | activity | detach) act "$@" ;;
*) if [ -s "$pidfile.roles" ]; then act_on_roles "$@"; else act "$@"; fi ;;
esac
