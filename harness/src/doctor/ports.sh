#!/bin/sh
# Tests TCP ports before the system is installed.
#
#   listen ADDRESS PORT...    prints `listener PID`, and `open ADDRESS PORT` or `taken PORT` for each port
#   connect ADDRESS PORT...   prints `refused|blocked ADDRESS PORT` for each failure
#   stop PID                  stops the listener
#   firewall                  prints the tool that manages the firewall
set -u
verb=$1
shift

# A firewall can reject a connection exactly as a port without a listener does, so a listener is needed.
# Both programs print a line for each port and close their output. They accept nothing, and end by themselves.
# shellcheck disable=SC2016
in_perl='use Socket qw(:all); use Errno; alarm 60;
while (my ($address, $port) = splice @ARGV, 0, 2) {
    my (undef, $at) = getaddrinfo($address, $port, {flags => AI_NUMERICHOST, socktype => SOCK_STREAM});
    socket(my $socket, $at->{family}, SOCK_STREAM, 0) or next;
    setsockopt($socket, SOL_SOCKET, SO_REUSEADDR, 1);
    if (bind($socket, $at->{addr}) && listen($socket, 512)) { push @open, $socket; print "open $address $port\n" }
    elsif ($!{EADDRINUSE}) { print "taken $port\n" }
}
print "listener $$\n"; close STDOUT; sleep; # ordeal-listener'
in_python='import errno, os, socket, sys, time
listeners = []
for address, port in zip(sys.argv[1::2], sys.argv[2::2]):
    try:
        listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address, int(port)))
        listener.listen(512)
        listeners.append(listener)
        print("open", address, port)
    except OSError as error:
        if error.errno == errno.EADDRINUSE:
            print("taken", port)
print("listener", os.getpid(), flush=True)
os.close(1)
time.sleep(60)  # ordeal-listener'

# The two seconds begin just before the connection, because a slow host may need as long to start a shell.
# shellcheck disable=SC2016
in_bash='{ echo $BASHPID; exec 2>&1 3<>"/dev/tcp/$0/$1" && echo open; } |
    { read -r pid; read -rt 2 line || kill $pid; echo "$line"; [ "$line" = open ]; }'

connect() { # ADDRESS PORT
    for _ in 1 2; do
        error=$(LC_ALL=C bash -c "$in_bash" "$1" "$2" 2>&1) && return
    done
    case $error in *refused*) echo "refused $1 $2" ;; *) echo "blocked $1 $2" ;; esac
}

is_listener() { grep -qs ordeal-listener "/proc/$1/cmdline"; }

case $verb in
listen)
    if command -v perl >/dev/null && perl -MSocket -MErrno -e 1 2>/dev/null; then
        set -- perl -e "$in_perl" "$@"
    elif command -v python3 >/dev/null; then
        set -- python3 -c "$in_python" "$@"
    else
        exit 0
    fi
    ("$@" </dev/null 2>/dev/null &) | cat
    ;;
connect)
    command -v bash >/dev/null || exit 0
    while [ $# -gt 0 ]; do
        connect "$1" "$2" &
        shift 2
    done
    wait
    ;;
stop)
    ! is_listener "$1" || kill -s KILL "$1"
    # The sockets are closed after the command line is gone.
    while [ -e "/proc/$1/fd/3" ]; do sleep 0.01; done
    ;;
firewall)
    if { iptables -w 2 -S; ip6tables -w 2 -S; } 2>/dev/null | grep -q '^-A ORDEAL-.* -j DROP'; then
        echo ordeal
    elif LC_ALL=C ufw status 2>/dev/null | grep -qx 'Status: active'; then
        echo ufw
    elif firewall-cmd --state >/dev/null 2>&1; then
        echo firewalld
    elif chain=$(nft list ruleset 2>/dev/null | awk '
        $1 == "table" { table = $2 " " $3 }
        $1 == "chain" { name = $2; is_input = 0 }
        /hook input/ && name != "INPUT" { is_input = 1 }
        is_input && /drop|reject|jump|goto/ { print table, name; exit }') && [ "$chain" ]; then
        echo "nft $chain"
    elif { iptables -w 2 -S; ip6tables -w 2 -S; } 2>/dev/null | grep -qE '^-P INPUT DROP|-j (DROP|REJECT)'; then
        echo iptables
    fi
    ;;
esac
