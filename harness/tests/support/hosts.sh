#!/bin/bash
# Ordinary SSH hosts and a control machine, in namespaces. Needs root. hosts.rs is its interface.
#
#   hosts.sh serve FOLDER COUNT [TRAIT...]   prints `ready`, and keeps the hosts until stdin is closed
#   hosts.sh state FOLDER HOST               prints the state of a host, one fact per line
#
# A host has its own network, mounts, processes and name. Its root is an overlay of this machine's, and
# its changes are kept in memory. It cannot set the clock, load modules or create devices.
set -euo pipefail
self=$(realpath "$0")
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C

has() { [[ " $TRAITS " == *" $1 "* ]]; }
has_jump_host() { has jump || has bastion; }
pid_of() { cat "$FOLDER/$1.pid"; }
address() { if has ipv6; then echo "fd$1::$2"; else echo "10.$1.0.$2"; fi; } # NETWORK HOST

serve() {
    export FOLDER=$1 COUNT=$2 TRAITS=${*:3}
    exec unshare --net --mount bash "$self" control
}

# The control machine. Root has another home here, so that `ssh` reads the generated configuration.
control() {
    local names name
    cd "$FOLDER"
    echo $$ >control.pid
    mkdir -p home/.ssh roots
    for name in key hostkey home/.ssh/id_ed25519; do ssh-keygen -qt ed25519 -N '' -f $name; done
    echo "* $(cat hostkey.pub)" >home/.ssh/known_hosts
    awk -F: -v OFS=: -v home="$FOLDER/home" '$3 == 0 { $6 = home; $7 = "/bin/sh" } 1' /etc/passwd >passwd
    mount -t tmpfs -o mode=755 tmpfs /run
    # A mount on the file itself would vanish when a package that another test installs adds a user.
    mkdir -p /run/etc/upper /run/etc/work
    cp passwd /run/etc/upper
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc/upper,workdir=/run/etc/work overlay /etc
    mount -t tmpfs tmpfs roots

    ip link set lo up
    for name in 77 78 88; do ip link add "br$name" up type bridge; done
    has jump || add_address $$ br77 "$(address 77 100)"
    add_address $$ br78 "$(address 78 100)"

    names=$(seq -f n%g "$COUNT")
    if has_jump_host; then names+=" jump"; fi
    trap stop_hosts EXIT
    for name in $names; do start_host "$name"; done
    for name in $names; do connect_host "$name"; done
    write_inventories
    echo ready
    while read -r _; do :; done
}

declare -A launchers

start_host() {
    if has var-disk; then make_disk "$1" var; fi
    if has spare-disk; then make_disk "$1" spare; fi
    setpriv --pdeathsig KILL unshare --net --mount --pid --uts --ipc --kill-child \
        bash "$self" boot "$1" </dev/null &>"$1.log" &
    launchers[$1]=$!
}

make_disk() { # HOST DISK
    local image=$1.$2.img device held
    truncate -s 2G "$image"
    mkfs.ext4 -q "$image"
    device=$(losetup --find --show "$image")
    echo "$device" >"$1.$2.device"
    # The kernel delays detaching while the device is open: until the hosts end, however they end.
    # shellcheck disable=SC2034
    exec {held}<"$device"
    losetup --detach "$device"
}

connect_host() {
    local launcher=${launchers[$1]} pid
    until pid=$(pgrep -P "$launcher") && [ -e "/proc/$pid/root/run/booted-$1" ]; do
        kill -0 "$launcher" 2>/dev/null || { cat "$1.log" >&2; exit 1; }
        sleep 0.05
    done
    echo "$pid" >"$1.pid"
    if [ "$1" = jump ]; then
        add_card jump eth0 77 9
        add_card jump eth1 78 9
    else
        add_card "$1" eth0 77 $((10 + ${1#n}))
        if has two-nics; then add_card "$1" eth1 88 $((10 + ${1#n})); fi
    fi
}

add_card() { # HOST CARD NETWORK NUMBER
    ip link add "$1-$2" up master "br$3" type veth peer name "$2" netns "$(pid_of "$1")"
    add_address "$(pid_of "$1")" "$2" "$(address "$3" "$4")"
}

add_address() { # PID CARD ADDRESS
    local options="$3/24"
    if has ipv6; then options="$3/64 nodad"; fi
    printf 'address add %s dev %s\nlink set %s up\n' "$options" "$2" "$2" | nsenter -t "$1" -n ip -batch -
}

stop_hosts() {
    local launcher
    # A launcher exits once its child, and with it every process of the host, has ended.
    for launcher in "${launchers[@]}"; do pkill -KILL -P "$launcher" || true; done
    wait
}

write_inventories() {
    local user=root jump='' i
    if has sudo; then user='admin'; fi
    if has_jump_host; then jump=gate@$(address 78 9); fi
    if [ "$jump" ] && has ipv6; then jump="gate@[$(address 78 9)]"; fi
    each() { for i in $(seq "$COUNT"); do "$@" "n$i" "$(address 77 $((10 + i)))"; done; }
    {
        printf 'name: %s\nuser: %s\nidentity: %s\n' "${FOLDER##*/}" $user "$FOLDER/key"
        [ -z "$jump" ] || echo "jump: \"$jump\""
        echo hosts:
        each printf '  - {name: %s, address: "%s"}\n'
    } >hosts.yaml
    {
        [ -z "$jump" ] || printf '[bastion]\njump ansible_host=%s ansible_user=gate\n\n' "$(address 78 9)"
        echo '[db]'
        each printf '%s ansible_host=%s\n'
        printf '\n[db:vars]\nansible_user=%s\nansible_ssh_private_key_file=%s\n' $user "$FOLDER/key"
        [ -z "$jump" ] || echo "ansible_ssh_common_args='-o ProxyJump=$jump'"
    } >ansible.ini
    {
        printf 'all:\n  vars:\n    ansible_user: %s\n    ansible_ssh_private_key_file: %s\n' $user "$FOLDER/key"
        [ -z "$jump" ] || echo "    ansible_ssh_common_args: '-o ProxyJump=$jump'"
        printf '  children:\n    db:\n      hosts:\n'
        each printf '        %s:\n          ansible_host: "%s"\n'
    } >ansible.yaml
    each printf "Host %s\n  HostName %s\n  User $user\n  IdentityFile $FOLDER/key\n  ProxyJump ${jump:-none}\n" \
        >home/.ssh/config
}

# Process 1 of a host: builds its root and enters it.
boot() {
    local layers=$FOLDER/roots/$1 root=$FOLDER/roots/$1/root name disk
    [ $$ = 1 ]
    mkdir -p "$layers"/{upper,work,root}
    mount -t overlay overlay -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" "$root"
    # Tests list the files in /srv. This hides those of this machine, and changes only the overlay.
    find "$root/srv" -xdev -mindepth 1 -delete
    for name in run home root opt dev var; do mount -t tmpfs -o mode=755 tmpfs "$root/$name"; done
    mount -t tmpfs -o "$(has noexec-tmp && echo noexec || echo exec)" tmpfs "$root/tmp"
    for disk in var spare; do
        [ -e "$1.$disk.device" ] || continue
        cp -a "$(cat "$1.$disk.device")" "$root/dev/"
        ln -s "$(cat "$1.$disk.device")" "$root/dev/$disk"
    done
    if has var-disk; then
        umount "$root/var"
        mount -o nosuid,nodev,noatime "$(cat "$1.var.device")" "$root/var"
    fi
    mkdir "$root"/var/{lib,log,cache,mail} "$root"/dev/{pts,shm} "$root/run/sshd"
    mkdir -m 1777 "$root/var/tmp"
    ln -s ../run "$root/var/run"
    for name in null zero random urandom tty fuse fd stdin stdout stderr; do
        if [ -e /dev/$name ]; then cp -a /dev/$name "$root/dev/"; fi
    done
    mount -t devpts -o newinstance devpts "$root/dev/pts"
    ln -s pts/ptmx "$root/dev/ptmx"
    mount -t proc proc "$root/proc"
    mount -t sysfs -o ro sysfs "$root/sys"
    for name in sys sysrq-trigger; do
        [ ! -e "$root/proc/$name" ] || mount -o bind,ro "$root/proc/$name" "$root/proc/$name"
    done
    cp hostkey "$self" "$root/run/"
    cp "$([ "$1" = jump ] && echo home/.ssh/id_ed25519.pub || echo key.pub)" "$root/run/key.pub"
    cd "$root"
    mkdir .old
    pivot_root . .old
    cd /
    umount -l /.old
    rmdir /.old
    exec setpriv --bounding-set -sys_time,-sys_boot,-sys_module,-sys_rawio,-mknod bash /run/hosts.sh init "$1"
}

# Process 1 of a host, inside its root.
init() {
    [ $$ = 1 ]
    echo "$1" >/etc/hostname
    hostname "$1"
    printf '127.0.0.1 localhost %s\n::1 localhost\n' "$1" >/etc/hosts
    ip link set lo up
    if [ "$1" = jump ]; then
        TRAITS='' add_login gate
    else
        add_login "$(has sudo && echo admin || echo root)"
        add_firewall
    fi
    printf 'HostKey /run/hostkey\nUsePAM yes\nPasswordAuthentication no\nAcceptEnv LANG LC_*\n' >/etc/ssh/sshd_config
    # The default key exchange takes more processor time than all the rest of a short session.
    echo 'KexAlgorithms curve25519-sha256' >>/etc/ssh/sshd_config
    echo 'Ciphers aes128-gcm@openssh.com' >>/etc/ssh/sshd_config
    "$(command -v sshd)" -E /run/sshd.log
    # Somebody else's service. It keeps its log open, and exits if a write fails.
    bash -c 'while echo alive; do read -rt 0.5 <>/dev/ptmx; done' other-service >>/var/log/other-service.log &
    touch "/run/booted-$1"
    while :; do sleep infinity & wait $! || true; done
}

add_login() { # USER
    local home=/root shell=bash name
    for name in zsh fish tcsh; do if has $name; then shell=$name; fi; done
    if [ "$1" != root ]; then
        home=/home && home+=/$1
        id "$1" &>/dev/null || useradd "$1"
    fi
    usermod -p '*' -s "$(command -v $shell)" "$1"
    sed -i "s|^\($1:[^:]*:[^:]*:[^:]*:[^:]*:\)[^:]*|\1$home|" /etc/passwd
    mkdir -p "$home/.ssh" "$home/.config/fish"
    cp /run/key.pub "$home/.ssh/authorized_keys"
    for name in .bashrc .zshenv .tcshrc .config/fish/config.fish; do
        if has greeting; then echo 'echo "Welcome to this host, and mind the backups!"'; fi >"$home/$name"
        if has sudo; then echo 'umask 077' >>"$home/$name"; fi
    done
    chown -R "$1" "$home"
    if has sudo; then (umask 337 && echo "$1 ALL=(ALL) NOPASSWD:ALL" >"/etc/sudoers.d/$1"); fi
}

add_firewall() {
    local tool=iptables
    if has ipv6; then tool=ip6tables; fi
    if has bastion; then $tool -A INPUT -p tcp --dport 22 ! -s "$(address 77 9)" -j DROP; fi
    if has ufw; then
        for tool in iptables ip6tables; do
            $tool -N ufw-input
            $tool -A INPUT -j ufw-input
            $tool -P INPUT DROP
            $tool -A ufw-input -i lo -j ACCEPT
            $tool -A ufw-input -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
            $tool -A ufw-input -p tcp --dport 22 -j ACCEPT
        done
        ip6tables -A ufw-input -p ipv6-icmp -j ACCEPT
    fi
    if has nft; then
        nft 'table inet filter { chain input { type filter hook input priority 0; policy drop
            iif lo accept; ct state established,related accept; meta l4proto 58 accept; tcp dport 22 accept; }; }'
    fi
}

state() {
    FOLDER=$1
    # The overlay's upper layer has the changes to the root, including deletions.
    nsenter -t "$(pid_of control)" -m bash "$self" files "$FOLDER/roots/$2/upper" .
    nsenter -t "$(pid_of "$2")" -a bash /run/hosts.sh inner_state
}

files() { # ROOT FOLDER...
    cd "$1"
    # Files can vanish meanwhile.
    { find "${@:2}" -type d -printf 'file %p folder %m %U\n' -o -printf 'file %p %y %m %U %s %T@ %l\n' || true; } |
        sed 's|^file \.|file |'
}

inner_state() {
    local tool table
    files / ./run ./home ./root ./opt ./var ./tmp ./dev/shm |
        grep -vE '^file /(run/(sshd\.log|sudo|xtables\.lock|mount|motd|blkid)|var/log/other-service\.log|var/lib/sudo|(root|home/[^/]*)/\.(local|cache|config|sudo_as))'
    findmnt --raw --noheadings -o TARGET,SOURCE,FSTYPE,OPTIONS | sed 's/^/mount /'
    for tool in iptables ip6tables; do
        for table in filter nat mangle raw; do
            { $tool -w -t $table -S 2>/dev/null || true; } | cat -n | sed "s/^/rule $tool $table /"
        done
    done
    if command -v nft >/dev/null; then
        # iptables has listed its own tables, which it creates on first use.
        nft --stateless list ruleset 2>/dev/null | sed -E '/^table ip6? (filter|nat|mangle|raw) /,/^}/d; s/^/rule nft /'
    fi
    { tc qdisc show 2>/dev/null || true; } | sed 's/^/rule /'
    { ip -4 route && ip -6 route; } | sed '/^fe80/d; s/^/route /'
    ps -eo pid=,stat=,args= | awk '$2 !~ /^Z/ && /other-service|sshd.*listener|[o]rdeal/ && !/awk/ {
        $2 = $2 ~ /^T/ ? "stopped" : "running"; sub(/ \[listener\].*/, ""); print "process " $0 }'
}

"$@"
