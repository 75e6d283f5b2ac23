# Starts and stops the injector on a node. Each change is recorded in $state before it is made, so that
# `stop` can undo it whenever the harness or the injector was killed.
set -u
state=/run/ordeal/injector
program=/opt/ordeal/ordeal-injector
chain=ORDEAL-RELAY
verb=$1
shift

fail() {
    echo "$*" >&2
    exit 1
}

daemon() { sh /run/ordeal/daemon "$@" 9>&-; }
nat() { "ip${family#4}tables" -w 10 -t nat "$@"; }
mounts() { findmnt -lno TARGET -S ordeal-disk; }

redirect() { # PORT ADDRESS:PORT...
    port=$1
    shift
    for peer; do
        case ${peer%:*} in *:*) family=6 ;; *) family=4 ;; esac
        if [ ! -e "$state/redirected${family#4}" ]; then
            : >"$state/redirected${family#4}" || exit 1
            nat -N "$chain" && nat -A "$chain" -m mark --mark 0x7a12 -j RETURN && nat -I OUTPUT 1 -j "$chain" || exit 1
        fi
        nat -A "$chain" -p tcp -d "${peer%:*}" --dport "${peer##*:}" -j REDIRECT --to-ports "$port" || exit 1
    done
}

end_redirection() {
    for family in 4 6; do
        [ -e "$state/redirected${family#4}" ] && nat -S "$chain" >/dev/null 2>&1 || continue
        while nat -D OUTPUT -j "$chain" 2>/dev/null; do :; done
        nat -F "$chain" && nat -X "$chain" || exit 1
    done
}

if [ "$verb" = try-redirect ]; then # with an address that no host has
    chain=ORDEAL-TRIAL-$$ state=$(mktemp -d) || exit 1
    trap 'end_redirection; rm -rf -- "$state"' EXIT
    redirect 1 0.0.0.1:1
    exit
fi
exec 9>/run/ordeal/injector.lock && flock 9 || exit 1
case $verb in
start) # PIDFILE SETUP
    mkdir -m 700 "$state" && echo "$1" >"$state/daemon" || exit 1
    daemon start "$state/pid" "$state/log" / "$program" serve "$2" >/dev/null || exit 1
    until "$program" check 2>/dev/null; do
        [ "$(daemon status "$state/pid")" != stopped ] || fail "$(cat "$state/log")"
        sleep 0.02
    done
    ;;
clock) # PIDFILE: the daemon starts on the virtual clock from now on
    "$program" exec date >/dev/null && "$program" check || exit 1
    mkdir -p -- "${1%/*}" && ln -sf "$program" "$1.launcher"
    ;;
redirect) # PORT ADDRESS:PORT...: sends connections to the relay, whose own connections are marked
    redirect "$@"
    ;;
check)
    "$program" check || fail "$(tail -n 3 "$state/log" 2>/dev/null)"
    ;;
stop) # a running daemon depends on the injector, so it is restarted without it
    [ -d "$state" ] || exit 0
    pidfile=$(cat "$state/daemon") || pidfile=$state/none
    was=$(daemon kill "$pidfile") && daemon kill "$state/pid" >/dev/null || exit 1
    mounts | tac | xargs -r -d '\n' umount --lazy --no-canonicalize
    [ -z "$(mounts)" ] || fail "cannot unmount $(mounts)"
    end_redirection
    rm -rf -- "$pidfile.launcher" "${pidfile%.pid}"@*.launcher "$state"
    [ "$was" = stopped ] || daemon again "$pidfile" >/dev/null || :
    ;;
*) fail "unknown command $verb" ;;
esac
