# shellcheck shell=sh disable=SC2154  # layout.rs puts `name`, `restart`, `may_be_job`, `project` and `follow` in front
# Controls the container of a node, from the node's host. Usage: COMMAND [ARGUMENT...]
#
# The folder $life has these files, until the next run:
#   starting    PID UPTIME: the container has started well if this process lives until then
#   settled     the first start is over
#   restarted   its policy has restarted it before that, as is usual while it waits for another service
#   completed   the uptime at which it ended as a job
set -u
life=/var/lib/ordeal/life

now() { cut -d . -f 1 /proc/uptime; }
is_starting() { [ "$restart" != no ] && [ ! -e $life/settled ]; }

project() {
    read -r keeper </var/lib/ordeal/keeper &&
        nsenter --mount="/proc/$keeper/fd/8" --net="/proc/$keeper/fd/9" -- sh "$project" "$@"
}

inspect() { project engine container inspect --format "$1" "$name"; }

# Sets `pid` to the container's first process, and `born` to its start time. Fails unless it runs.
find_process() {
    read -r pid signal <<END
$(inspect '{{if .State.Running}}{{.State.Pid}} {{.Config.StopSignal}}{{end}}')
END
    born=$(sed 's/.*) //' "/proc/${pid:-none}/stat" 2>/dev/null | cut -d ' ' -f 20)
    [ "$born" ]
}

# Runs the container once, and sets `code`. Succeeds if it has ended by itself.
run_once() {
    started=$(inspect '{{.State.StartedAt}}') || exit
    exits=$(grep -sc '' "$pidfile.exits") from=$(wc -c <"$log")
    echo "${exits:=0} $from $pidfile" >>"${pidfile%/*}/starts"
    project engine start --attach "$name" &
    attached=$!
    until find_process || ! kill -0 $attached 2>/dev/null; do sleep 0.02; done
    if [ "$born" ]; then
        signal=${signal:-TERM}
        echo "${signal#SIG}" >"$pidfile.signal"
        echo "$pid $born" >"$pidfile.new" && mv -f -- "$pidfile.new" "$pidfile"
        ! is_starting || echo "$pid $(($(now) + patience))" >$life/starting
    fi
    wait $attached
    code=$?
    ! grep -qsx -e "$pid $born" -e "$pid $born $code" "$pidfile.told" || return 1
    # A failure of the engine is not the container's.
    [ "$(inspect '{{.State.StartedAt}}')" != "$started" ] && code=$(project engine wait "$name") || return 1
    ! grep -qsx -e "$pid $born $code" "$pidfile.told"
}

may_restart() {
    case $restart:$code in
    no:* | on-failure*:0) return 1 ;;
    on-failure:*:*) [ "$restarts" -lt "${restart#*:}" ] ;;
    esac
}

# Runs the container, and starts it again as its policy says.
supervise() {
    restarts=0 patience=3 log=$(readlink /proc/$$/fd/1)
    while since=$(now) && run_once; do
        if [ "$code" = 0 ] && $may_be_job; then
            cut -d ' ' -f 1 /proc/uptime >$life/completed
        elif is_starting && may_restart && { [ "$code" -le 128 ] || [ "$code" -gt 192 ]; }; then # not by a signal
            patience=$(($(now) - since + 3))
            wc -c <"$log" >"$log.from"
            touch $life/restarted "$pidfile.fine"
        else
            rm -f -- "$pidfile.fine"
            echo "$exits $from $(wc -c <"$log")" >>"$pidfile.spans"
            echo "$code" >>"$pidfile.exits"
        fi
        may_restart || break
        restarts=$((restarts + 1))
        sleep 0.5
        [ ! -e "$pidfile.halt" ] || break
    done
}

verb=$1
shift
case $verb in
run | serve) # PIDFILE: is the runner of `daemon.sh`. What serves is no job.
    pidfile=$1
    [ "$verb" = run ] || may_be_job=false
    mkdir $life 2>/dev/null || : >$life/settled
    ! is_starting || : >$life/starting
    [ -e $life/completed ] || supervise
    [ ! -e $life/completed ] || : >"$pidfile.fine"
    rm -f $life/starting
    ;;
age) # prints the seconds since it has ended as a job, if it has
    [ ! -s $life/completed ] || awk 'NR == 1 { end = $1 } NR == 2 { print $1 - end }' $life/completed /proc/uptime
    ;;
renew | precede | settle) project "$verb" "$@" ;;
follow) follow ;; # waits until the service is healthy, and starts the jobs and bystanders that come after it
exec) project engine exec --interactive "$name" "$@" ;;
*)
    echo "unknown command $verb" >&2
    exit 1
    ;;
esac
