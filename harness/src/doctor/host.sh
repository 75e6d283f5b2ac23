# Checks a host, running as root. Each line of output is `SUBJECT|GRADE|FOUND|FIX`. Faults are tested
# in new namespaces where possible, so that nothing needs to be undone. The arguments are the script that
# manages daemons, and `container` or `machine`.
set -u

say() { echo "$1|$2|$3|${4-}"; }

has() { command -v "$1" >/dev/null; }

try() { # SUBJECT GRADE FIX COMMAND...
    subject=$1
    grade=$2
    fix=$3
    shift 3
    if output=$("$@" 2>&1); then
        say "$subject" good "works"
    else
        output=$(printf %s "$output" | head -n 1 | tr '|' ' ')
        say "$subject" "$grade" "${output:-failed without output}" "$fix"
    fi
}

signals() ( # SCRIPT
    folder=$(mktemp -d) || exit
    trap 'rm -rf -- "$folder"' EXIT
    printf %s "$1" >"$folder/daemon" && sh "$folder/daemon" start "$folder/pid" "$folder/log" / sleep 60 >/dev/null || exit
    for verb in pause resume kill again stop; do sh "$folder/daemon" $verb "$folder/pid" 500 >/dev/null || exit; done
)

capabilities=$(sed -n 's/^CapEff:[^0-9a-f]*//p' /proc/self/status)
is_capable() { [ $((0x${capabilities:-ffffffff} >> $1 & 1)) = 1 ]; }

try "kill, stop, pause" bad "install the tools that are reported as missing or unfit" signals "$1"
if is_capable 21; then
    subject="disk faults, power cuts" remedy="modprobe fuse"
    [ "$2" = machine ] || subject="disk faults" remedy="give the container the device /dev/fuse"
    try "$subject" limited "$remedy" unshare --mount \
        sh -c 'test -c /dev/fuse && exec 3<>/dev/fuse && mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0 none /mnt'
else
    say "capabilities" limited "root lacks SYS_ADMIN, which disk faults and the kernel's packet delay need" \
        "add SYS_ADMIN to the capabilities of the container"
fi

if [ "$2" = container ]; then
    say "clock, power cuts, full disks, reboots" limited "refused, because they would hit the machine that runs the container" \
        "use virtual machines"
elif [ "$(uname -m)" != x86_64 ]; then
    say "clock" limited "no virtual clock on $(uname -m)" "use virtual machines or remote hosts, whose clocks can jump"
elif grep -qsx 3 /proc/sys/kernel/yama/ptrace_scope; then
    say "clock" limited "ptrace is disabled" "boot with kernel.yama.ptrace_scope below 3"
else
    say "clock" good "the requirements of a virtual clock are met"
fi

file=$(mktemp /var/lib/ordeal-doctor.XXXXXX)
start=$(date +%s%N)
dd if=/dev/zero of="$file" bs=4k count=20 oflag=dsync 2>/dev/null
us=$((($(date +%s%N) - start) / 20000))
rm -f "$file"
if [ "$us" -gt 50000 ]; then
    say "disk latency" limited "a synced write takes $us µs" "increase election timeouts, because slow writes may trigger elections"
else
    say "disk latency" good "a synced write takes $us µs (mean of 20)"
fi
files=$(ulimit -Hn)
if [ "$files" != unlimited ] && [ "$files" -lt 4096 ]; then
    say "open files" limited "at most $files" "echo '* hard nofile 65536' > /etc/security/limits.d/ordeal.conf"
else
    say "open files" good "at most $files"
fi
has awk || exit 0
ports=$(awk 'FNR > 1 && $4 == "0A" {split($2, a, ":"); print a[2]}' /proc/net/tcp /proc/net/tcp6 2>/dev/null |
    sort -u | while read -r hex; do printf '%d ' "0x$hex"; done)
say "ports in use" good "${ports:-none}"
