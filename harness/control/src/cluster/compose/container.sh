# shellcheck shell=sh disable=SC2154  # layout.rs puts `name`, `restart`, `may_be_job`, `project` and `follow` in front
# Passes commands from the host of a node to the engine that runs its container. Usage: COMMAND [ARGUMENT...]
set -u

project() {
    read -r keeper </var/lib/ordeal/keeper &&
        nsenter --mount="/proc/$keeper/fd/8" --net="/proc/$keeper/fd/9" -- sh "$project" "$@"
}

verb=$1
shift
case $verb in
policy) echo "$restart $may_be_job" ;;
inspect) project engine container inspect --format "$1" "$name" ;;
attach) project engine start --attach "$name" ;;
wait) project engine wait "$name" ;;
renew | precede | settle) project "$verb" "$@" ;;
follow) follow ;; # waits until the service is healthy, and starts the jobs and bystanders that come after it
exec) project engine exec --interactive "$name" "$@" ;;
*)
    echo "unknown command $verb" >&2
    exit 1
    ;;
esac
