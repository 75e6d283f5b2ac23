# shellcheck shell=sh disable=SC2154  # layout.rs puts `name`, `restart`, `project` and `follow` in front
# Controls the container of a node, from the node's host. Usage: COMMAND [ARGUMENT...]
set -u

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
    project engine start --attach "$name" &
    attached=$!
    until find_process || ! kill -0 $attached 2>/dev/null; do sleep 0.02; done
    if [ "$born" ]; then
        signal=${signal:-TERM}
        echo "${signal#SIG}" >"$pidfile.signal"
        echo "$pid $born" >"$pidfile.new" && mv -f -- "$pidfile.new" "$pidfile"
    fi
    wait $attached
    code=$?
    ! grep -qsx -e "$pid $born" -e "$pid $born $code" "$pidfile.told" || return 1
    # A failure of the engine is not the container's.
    [ "$(inspect '{{.State.StartedAt}}')" != "$started" ] && code=$(project engine wait "$name") || return 1
    ! grep -qsx -e "$pid $born $code" "$pidfile.told"
}

verb=$1
shift
case $verb in
run) # PIDFILE: is the runner of `daemon.sh`. It starts the container again as the restart policy says.
    pidfile=$1
    while run_once; do
        echo "$code" >>"$pidfile.exits"
        case $restart:$code in no:* | on-failure:0) break ;; esac
        sleep 0.5
        [ ! -e "$pidfile.halt" ] || break
    done
    ;;
renew) project renew ;;
follow) follow ;; # waits until the service is healthy, and starts the jobs and bystanders that come after it
exec) project engine exec --interactive "$name" "$@" ;;
*)
    echo "unknown command $verb" >&2
    exit 1
    ;;
esac
