# shellcheck shell=sh disable=SC2154  # layout.rs puts `project`, `folder`, `engine`, `create` and `precede` in front
# Acts on a project as a whole. It runs in the namespaces of the engine. Usage: COMMAND [ARGUMENT...]
set -u
label=io.ordeal.project=$project
# The largest folder of the user that is copied for a run.
copy_mb_max=2048

fail() {
    echo "$*" >&2
    exit 1
}

project() { sh "$folder/project" "$@"; }

volume() { # NAME FOLDER: the engine fills it with the image's files, as any new volume
    mkdir -p -- "$2" && chmod 755 -- "$2" &&
        engine volume create --label "$label" --opt type=none --opt o=bind --opt "device=$2" "$1" >/dev/null
}

copy() { # PATH PLACE: a container may write to its copy of the user's file or folder
    mkdir -p -- "${2%/*}" || return
    [ -e "$1" ] || { mkdir -m 755 -- "$2"; return; }
    [ "$(du -Hsxm --apparent-size -- "$1" | cut -f 1)" -le $copy_mb_max ] ||
        fail "$1 has more than $copy_mb_max MB, and a test works on a copy of it; mount it read-only, or use a volume"
    cp -aHxT --reflink=auto -- "$1" "$2"
}

provide() { [ -e "$1" ] || (umask 022 && mkdir -p -- "$1"); } # PLACE, inside a copy

now() { cut -d . -f 1 /proc/uptime; }

# Repeats a command until it succeeds. Only its last errors are shown.
repeat() { # SECONDS COMMAND...
    end=$(($(now) + $1))
    shift
    until said=$("$@" 2>&1); do
        [ "$(now)" -lt "$end" ] || { echo "$said" >&2 && return 1; }
        sleep 0.25
    done
}

# Succeeds if all containers with a restart policy have stayed up; see the agent's `daemons/container.rs`.
are_steady() {
    for file in "$folder"/nodes/*/life/starting; do
        [ -e "$file" ] || continue
        read -r pid steady <"$file" && [ -e "/proc/$pid" ] && [ "$(now)" -ge "$steady" ] || return
    done
}

state() { engine container inspect --format '{{.State.Status}} {{.State.ExitCode}}' "$1"; }

# Kills before it removes, because the engine would wait for a clean stop.
remove_containers() { # PREFIX
    names=$(engine ps --all --filter "label=$label" --format '{{.Names}}') || return
    names=$(echo "$names" | grep "^$1") || return 0
    # shellcheck disable=SC2086  # a list of names
    {
        engine kill $names 2>/dev/null
        engine rm --force --volumes $names
    } >/dev/null
}

remove_all() { # volume|network
    names=$(engine "$1" ls --filter "label=$label" --format '{{.Name}}') || return
    # shellcheck disable=SC2086  # a list of names
    [ -z "$names" ] || engine "$1" rm $names >/dev/null
}

# Prints the processes on the hosts of the nodes.
hosted() { grep -lsz "^ORDEAL_CONTAINER=$project-" /proc/[0-9]*/environ | cut -d / -f 3; }

verb=$1
shift
case $verb in
engine) engine "$@" ;;
renew) # replaces the containers and the volumes by new ones
    remove_containers "$project-" && remove_all volume || exit
    rm -rf --one-file-system -- "$folder/shared" "$folder/tries" "$folder"/nodes/*/life "$folder"/nodes/*/*.log.from && create
    ;;
precede) # SECONDS: starts the jobs and bystanders that come before the first node
    repeat "$1" precede || fail "waited $1 s; if that is too short, increase ready.within in the system file"
    ;;
settle) # SECONDS: ends the first start. From then on, each exit counts.
    repeat "$1" are_steady
    for life in "$folder"/nodes/*/life; do : >"$life/settled" && rm -f -- "$life/starting" || exit; done
    ;;
begin) # CONTAINER: starts a bystander once. The engine applies its restart policy.
    case $(state "$1") in created* | configured*) engine start "$1" >/dev/null ;; esac
    ;;
healthy) # CONTAINER COMMAND...
    engine exec "$@" || fail "${1#"$project"-} is not healthy"
    ;;
complete) # CONTAINER POLICY: runs a job, unless it has succeeded before or may not be tried again
    [ "$(state "$1")" != "exited 0" ] || exit 0
    echo "$1" >>"$folder/tries"
    case $2 in no) retries=0 ;; *:*) retries=${2#*:} ;; *) retries= ;; esac
    if [ "$retries" ] && [ "$(grep -cxF -- "$1" "$folder/tries")" -gt $((retries + 1)) ]; then
        engine logs --tail 20 "$1" >&2
    else
        engine start --attach "$1" >&2 && exit
    fi
    fail "the job ${1#"$project"-} has failed"
    ;;
host) # NODE PID: starts the keeper of a node's host, in the network of a process
    # The keeper holds the namespaces of the engine open, for the way back.
    exec 8</proc/self/ns/mnt 9</proc/self/ns/net
    ORDEAL_CONTAINER=$project-$1 exec nsenter --target "$2" --net unshare --mount --propagation unchanged \
        sh "$folder/project" furnish "$1"
    ;;
furnish) # NODE
    node=$folder/nodes/$1
    mkdir -p /run/ordeal "$node/opt" "$node/tmp" || exit
    # Only mounts inside the project's folder may reach the engine.
    for place in /run/ordeal /dev/shm /opt /var/tmp /var/lib/ordeal; do
        mount --make-slave "$(findmnt -no TARGET -T $place | tail -n 1)" || exit
    done
    # The host must not see the mounts of other nodes and projects. Meanwhile, its own folder waits in /opt.
    cd / && mount --bind "$node" /opt || exit
    for other in "${folder%/*}"/*; do
        ! mountpoint -q -- "$other" || { mount --make-rprivate "$other" && umount --lazy "$other"; } || exit
    done
    mount --bind /opt /var/lib/ordeal && umount /opt &&
        mount --bind /var/lib/ordeal/opt /opt && mount --bind /var/lib/ordeal/tmp /var/tmp &&
        mount -t tmpfs -o mode=755 tmpfs /run/ordeal && mount -t tmpfs tmpfs /dev/shm || exit
    setsid sleep infinity </dev/null >/dev/null 2>&1 &
    echo $! >/var/lib/ordeal/keeper
    ;;
enter) # NODE COMMAND...
    export ORDEAL_CONTAINER="$project-$1"
    read -r keeper <"$folder/nodes/$1/keeper" || exit
    # Another process with this number could be in the machine's own network.
    grep -qszxF "ORDEAL_CONTAINER=$ORDEAL_CONTAINER" "/proc/$keeper/environ" || fail "the project $project is not running"
    shift
    exec nsenter --target "$keeper" --mount --net -- "$@"
    ;;
down)
    # First, because a container that waits for the injector's disk cannot be killed.
    for _ in $(seq 200); do
        processes=$(hosted)
        [ "$processes" ] || break
        # shellcheck disable=SC2086  # a list of numbers
        kill -s KILL $processes 2>/dev/null
        sleep 0.02
    done
    remove_containers "$project-" && remove_containers "${project}_" && remove_all volume && remove_all network
    ;;
*) fail "unknown command $verb" ;;
esac
