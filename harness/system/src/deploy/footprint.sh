# shellcheck shell=sh disable=SC2154  # ownership.sh precedes this text, and sets the variables
# Keeps a ledger of the paths that Ordeal writes to on a host, and deletes nothing else.
#
#   check PATHS   prints `refused WHY` lines, and `moved PATH` and `to PATH` for each move; changes nothing
#   claim PATHS   the same, and takes the paths over; prints `proved` if any of them needs a proof
#   adopt PATHS   renews the proofs of what Ordeal and the system have written since the claim
#   empty PATHS   like claim, and empties the folders
#   keep PATHS    like empty, but moves their files away, and prints `aside PATH` for each new place
#   list          prints `path PATH`, `restore PATH`, `package NAME`, `kept WHY` and `blocked WHY` lines,
#                 and `aside PATH` for the data that was set aside in Ordeal's own folder
#   purge         deletes that data
#   undo          deletes what is Ordeal's, and restores what was there; prints `restored PATH` lines
#   remove        then deletes Ordeal's own folders; both print `kept WHY` lines
#
# PATHS is `FOLDER... -- FILE... -- LOG...`, with each folder before those inside it.
originals=$home/originals
# Its time is that of the last claim.
claimed=$proofs/claimed
newline='
'
verb=$1
shift

fail() {
    echo "$*" >&2
    exit 1
}

# The errors of the search for open files are hidden, so a `find` that cannot search would report none.
find / -maxdepth 0 -lname '' -printf '' 2>/dev/null || fail "this host's find is not GNU's; install the package findutils"

mount_below() { mounts '' | while IFS= read -r place; do [ "$place" = "$1" ] || ! is_within "$place" "$1" || printf '%s\n' "$place"; done | head -n 1; }

# Succeeds for a daemon's processes, which may overwrite their environment, and for the shell that waits for it.
is_of_daemon() { # PID
    [ "${1:-0}" -gt 1 ] || return 1
    grep -qsz '^ORDEAL_DAEMON=' "/proc/$1/environ" || grep -qszx '/run/ordeal/daemons/[^/]*\.pid' "/proc/$1/cmdline" ||
        is_of_daemon "$(sed -n 's/^PPid:\t//p' "/proc/$1/status" 2>/dev/null)"
}

# Prints a process that has a file open at or below a path, unless Ordeal has started it.
user_of() {
    pattern=$(printf %s "$1" | sed 's/[][*?\\]/\\&/g')
    find /proc/[0-9]*/fd -maxdepth 1 \( -lname "$pattern" -o -lname "$pattern/*" \) 2>/dev/null | cut -d / -f 3 | uniq |
        while read -r pid; do
            is_of_daemon "$pid" && continue
            read -r name 2>/dev/null <"/proc/$pid/comm" && echo "$name (process $pid)"
        done | head -n 1
}

is_shared() {
    case $1/ in
    /dev/shm/?*) return 1 ;;
    /proc/* | /sys/* | /dev/* | /boot/* | /run/ordeal/* | */.ssh/*) return 0 ;;
    esac
    for shared in dpkg apt rpm pacman systemd docker containerd containers kubelet ordeal/lab ordeal/daemons ordeal/originals ordeal/proofs; do
        ! is_within "$1" "/var/lib/$shared" || return 0
    done
    case ${1#/} in */*) ;; *) return 0 ;; esac
    case ${1%/*} in /home | /usr) return 0 ;; esac
    case $1 in
    /var/lib | /var/log | /var/cache | /var/tmp | /var/run | /var/spool | /var/mail | /var/opt | /var/local | /var/backups) ;;
    /run/lock | /run/systemd | /run/user | /usr/local/bin | /usr/local/sbin | /usr/local/lib | /usr/local/etc | /usr/local/share) ;;
    *) return 1 ;;
    esac
}

# Prints why a data folder must not be emptied, whoever owns it.
place_obstacle() {
    if is_shared "$1" || is_within "$(realpath -m "$home")" "$1"; then
        echo "other programs need it; name a folder of its own"
    elif [ -e "$1" ] && [ ! -d "$1" ]; then
        echo "it is not a folder"
    elif below=$(mount_below "$1") && [ "$below" ]; then
        echo "a file system is mounted below it, at $below; unmount that, or name another folder"
    fi
}

# Prints why the files in a folder that is not Ordeal's cannot be moved away.
moving_obstacle() {
    case $1 in /etc/* | /usr/bin/* | /usr/sbin/* | /usr/lib*/* | /usr/share/* | /usr/include/* | /bin/* | /sbin/* | /lib*/*)
        is_recorded data "$1" || { echo "it has files of the operating system; name a folder of its own" && return; }
        ;;
    esac
    if is_mounted "$1"; then
        echo "it is a mount point with files that may not be Ordeal's; delete them yourself, or name a folder inside it"
    elif exists "$1$aside" && ! is_recorded data "$1"; then
        echo "it has files that Ordeal did not write, and $1$aside exists; move or delete one of the two"
    else
        in_use "$1"
    fi
}

in_use() {
    user=$(user_of "$1")
    [ -z "$user" ] || echo "it is in use by $user; stop that, or name another path in the system file"
}

# Calls a function with each path: `FUNCTION data|file|log NAMED REAL`.
each() { # FUNCTION PATHS
    action=$1
    kind=data
    shift
    for named; do
        case $kind$named in data--) kind='file' && continue ;; file--) kind=log && continue ;; esac
        case $named in *"$newline"*) fail "invalid path: $named" ;; esac
        # A file replaces a link, a folder follows it.
        if [ $kind = data ]; then
            real=$(realpath -m -- "$named")
        else
            real=$(realpath -m -- "$(dirname -- "$named")") && real=${real%/}/$(basename -- "$named")
        fi || fail "cannot resolve $named"
        "$action" $kind "$named" "$real"
    done
}

# Prints an unused name beside a path. Ordeal never uses such a path again.
free_name() {
    number=1
    while exists "$1.set-aside.$number"; do number=$((number + 1)); done
    printf '%s\n' "$1.set-aside.$number"
}

# Prints where a folder that is not Ordeal's goes. Only the first one comes back.
destination() {
    if exists "$1$aside" && { has_content "$1$aside" || ! is_recorded moved "$1"; }; then free_name "$1"; else printf '%s\n' "$1$aside"; fi
}

has_original() { is_recorded saved "$1" && exists "$originals$1"; }
content() { readlink -- "$1" || sha256sum <"$1"; }
differs_from_original() { has_original "$1" && [ "$(content "$1")" != "$(content "$originals$1")" ]; }

check() {
    shown=$2
    [ "${2%/}" = "$3" ] || shown="$2 ($3)"
    if [ "$1" = data ]; then check_folder "$3"; else check_file "$3"; fi
}

check_folder() {
    why=$(place_obstacle "$1")
    if [ "$why" ]; then
        :
    elif is_ours "$1"; then
        # Until a folder is emptied, the daemon may still run, and not all its processes can be recognised.
        case $verb in empty | keep) has_own_name "$1" || why=$(in_use "$1") ;; esac
    elif has_content "$1"; then
        why=$(moving_obstacle "$1")
        [ "$why" ] || printf 'moved %s\nto %s\n' "$1" "$(destination "$1")"
    fi
    [ -z "$why" ] || printf 'refused cannot empty %s: %s\n' "$shown" "$why"
}

check_file() {
    why=
    if [ -e "$1" ] && [ ! -f "$1" ]; then
        why="it is not a regular file"
    elif exists "$1" && ! is_ours "$1"; then
        why=$(in_use "$1")
        [ "$why" ] || ! differs_from_original "$1" || printf 'moved %s\nto %s\n' "$1" "$(free_name "$1")"
    fi
    [ -z "$why" ] || printf 'refused cannot replace %s: %s\n' "$shown" "$why"
}

record_parents() { # FOLDER
    [ -z "$1" ] || [ -e "$1" ] || { record_parents "${1%/*}" && record parent "$1"; }
}

save() {
    mkdir -p -- "$originals${1%/*}" && chmod 700 "$originals" && cp -aT -- "$1" "$originals$1" || exit 1
    record saved "$1"
}

claim_time() { modified "$claimed"; }

# shellcheck disable=SC2174  # the parents get the usual mode
create_folder() { mkdir -p -m 700 -- "$1" || exit 1; }

take_folder() {
    if has_content "$1"; then
        to=$(destination "$1")
        [ "$to" != "$1$aside" ] || record moved "$1"
        mv -T -- "$1" "$to" || exit 1
    elif [ -d "$1" ] && ! is_mounted "$1" && ! is_recorded data "$1"; then
        save "$1"
    fi
    exists "$1$aside" || unrecord moved "$1"
    create_folder "$1"
}

take_file() {
    if ! exists "$1" || is_mounted "$1"; then
        :
    elif ! has_original "$1"; then
        save "$1"
    elif differs_from_original "$1"; then
        cp -aT -- "$1" "$(free_name "$1")" || exit 1
    fi
}

claim() {
    if [ "$1" = data ]; then entry=data; else entry='file'; fi
    if has_own_name "$3"; then
        record_parents "${3%/*}" && record $entry "$3"
    elif ! is_in_own_folder "$3"; then
        echo proved
        record_parents "${3%/*}"
        if [ "$(doubt "$3")" ]; then
            if [ "$1" = data ]; then take_folder "$3"; else take_file "$3"; fi
            # The ledger is undone from its end, so this line must follow that of the original.
            unrecord $entry "$3"
            prove "$1" "$3" "$(claim_time)"
        fi
        record $entry "$3"
    fi
}

adopt() {
    read -r _ since _ 2>/dev/null <"$(proof_of "$3")" && ! is_injected "$3" || return 0
    # The daemon appends to it, so its proof holds from now on.
    [ "$1" != log ] || exists "$3" || { mkdir -p -- "${3%/*}" && (umask 077 && : >>"$3"); } || exit 1
    exists "$3" || return 0
    if [ "$1" = file ]; then written=$(modified "$3"); else written=$(birth "$3" || modified "$3"); fi
    ! awk -v written="$written" -v claim="$(claim_time)" 'BEGIN { exit written + 0 < claim + 0 }' || prove "$1" "$3" "$since"
}

# A mount point, such as that of the injector's file system, can only be emptied.
delete_folder() { if is_mounted "$1"; then find "$1" -xdev -mindepth 1 -delete; else rm -rf --one-file-system -- "$1"; fi; }

empty() {
    ! has_content "$3" || is_ours "$3" || fail "cannot empty $3: $(doubt "$3")"
    delete_folder "$3" || exit 1
    create_folder "$3"
    ! has_proof "$3" || is_injected "$3" || prove data "$3" "$(claim_time)"
    exists "$3$aside" || unrecord moved "$3"
}

keep() {
    if has_content "$3"; then
        to=$(free_name "$3")
        if is_mounted "$3"; then
            mkdir -m 700 -- "$to" && find "$3" -mindepth 1 -maxdepth 1 -exec mv -t "$to" -- {} +
        else
            mv -T -- "$3" "$to"
        fi || fail "cannot move the files in $3 to $to"
        # The daemon's user may be deleted, and its number given to another.
        [ -z "$(recorded user)" ] || chown -h 0:0 -- "$to"
        printf 'aside %s\n' "$to"
    fi
    empty "$@"
}

set_aside_in() { find "$1" -path "$home/lab" -prune -o -name '*.set-aside.[0-9]*' -prune -print 2>/dev/null | sort; }

# Deletes a folder of Ordeal's own, but nothing on other mounts, no lab that runs on this host, and no data
# that was set aside.
delete_own() {
    case $1 in /run/ordeal/lab | "$home"/lab | "$home"/packages | "$home"/*.set-aside.[0-9]*) return 0 ;; esac
    if [ -d "$1" ] && { is_mounted "$1" || [ -L "$1" ]; }; then
        ! has_content "$1/" || [ "$1" = "$home" ] || printf 'kept %s: it is a link or a mount point\n' "$1"
    elif [ "$1" = "$home" ] || [ "$1" = /run/ordeal ] || [ "$(mount_below "$1")$(set_aside_in "$1")" ]; then
        for entry in "$1"/* "$1"/.[!.]*; do ! exists "$entry" || (delete_own "$entry") || return 1; done
        rmdir -- "$1" 2>/dev/null || :
    else
        rm -rf --one-file-system -- "$1"
    fi
}

# Prints why a recorded path cannot be deleted any more, if there is a reason.
removal_obstacle() { # KIND PATH
    if [ "$1" = data ]; then place=$2; else place=${2%/*}; fi
    if [ "$(realpath -m -- "${place:-/}")" != "${place:-/}" ]; then
        echo "a symbolic link leads elsewhere"
    elif [ "$1" = data ]; then
        place_obstacle "$2"
    fi
}

# Prints what uninstalling does with a recorded path: `delete`, `leave`, or `move` to make room for its original.
# A path without any proof comes from a release that took none.
fate() { # KIND PATH
    if ! exists "$2" || is_ours "$2"; then
        echo delete
    elif is_recorded moved "$2" && has_content "$2$aside" && ! is_taken "$2"; then
        echo delete
    elif has_proof "$2" || is_mounted "$2"; then
        echo leave
    elif [ "$1" = data ]; then
        if is_recorded moved "$2" && has_content "$2$aside"; then echo move; else echo leave; fi
    elif differs_from_original "$2"; then
        echo move
    else
        echo leave
    fi
}

# A path in a data folder shares the fate of that folder.
report_left() { [ "$(folders_around "$1")" ] || printf 'kept %s: %s\n' "$1" "$(doubt "$1")"; }
report_moved() { printf 'kept %s as %s: %s\n' "$1" "$(free_name "$1")" "$(doubt "$1")"; }

is_taken() { exists "$1" && { [ ! -d "$1" ] || is_mounted "$1" || has_content "$1"; }; }
restore() { mv -T -- "$1" "$2" && printf 'restored %s\n' "$2"; } # FROM PATH

# Undoes one line of the ledger.
undo() { # KIND PATH
    case $1 in
    data | file)
        why=$(removal_obstacle "$1" "$2")
        todo=$(fate "$1" "$2")
        [ "$why" ] || [ "$1" != data ] || [ "$todo" = leave ] || why=$(in_use "$2")
        [ -z "$why" ] || { printf 'kept %s: %s\n' "$2" "$why" && return 1; }
        case $todo in
        delete) if [ "$1" = data ]; then delete_folder "$2"; else rm -f -- "$2"; fi ;;
        move) report_moved "$2" && mv -T -- "$2" "$(free_name "$2")" ;;
        *) report_left "$2" ;;
        esac
        ;;
    moved)
        exists "$2$aside" || return 0
        if is_taken "$2"; then printf 'kept %s: %s is in use\n' "$2$aside" "$2"; else restore "$2$aside" "$2"; fi
        ;;
    saved)
        if ! exists "$originals$2"; then
            :
        elif ! is_taken "$2"; then
            restore "$originals$2" "$2"
        elif [ -d "$2" ] && [ -d "$originals$2" ]; then
            :
        elif [ -d "$2" ] || [ -d "$originals$2" ] || differs_from_original "$2"; then
            to=$(free_name "$2")
            mv -T -- "$originals$2" "$to" && printf 'kept %s: it is the original of %s\n' "$to" "$2"
        fi
        ;;
    user) ! id -- "$2" >/dev/null 2>&1 || userdel -- "$2" 2>/dev/null || printf 'kept the user %s: it is in use\n' "$2" ;;
    parent) [ ! -d "$2" ] || rmdir -- "$2" 2>/dev/null || : ;;
    esac
}

# Prints what `undo` is going to do.
foresee() { # KIND PATH
    why=$(removal_obstacle "$1" "$2")
    [ -z "$why" ] || { printf 'blocked %s: %s\n' "$2" "$why" && return; }
    case $(fate "$1" "$2") in
    delete) ! exists "$2" || has_own_name "$2" || printf 'path %s\n' "$2" ;;
    move) report_moved "$2" ;;
    *) report_left "$2" && return ;;
    esac
    if has_original "$2" || { is_recorded moved "$2" && exists "$2$aside"; }; then printf 'restore %s\n' "$2"; fi
}

own_paths() {
    grep -lsF "$home/clusters/boot.sh" /etc/systemd/system/ordeal-*.service | while IFS= read -r unit; do
        for path in "${unit%/*}/multi-user.target.wants/${unit##*/}" "/etc/logrotate.d/${unit##*/}" "$unit"; do
            ! exists "$path" || printf '%s\n' "$path"
        done
    done
    for path in /opt/ordeal/ordeal-* /opt/ordeal-worker /opt/ordeal-sources /var/log/ordeal-*.log /var/log/ordeal-*.log.trace \
        /var/log/ordeal-*.log.[1-5].gz /var/tmp/ordeal-rollback.* "$home" /run/ordeal; do
        ! exists "$path" || printf '%s\n' "$path"
    done
}

# Undoes the ledger from its end. Each line is dropped once it is undone, so that a second attempt never
# deletes what the first has restored.
undo_all() {
    while [ -s "$ledger" ]; do
        line=$(tail -n 1 "$ledger")
        undo "${line%% *}" "${line#* }" && sed -i '$d' "$ledger" || return 1
        case $line in data\ * | file\ *) rm -f -- "$(proof_of "${line#* }")" ;; esac
    done
}

remove() {
    [ ! -s "$ledger" ] || return 1
    rm -rf --one-file-system -- "$ledger" "$originals" "$proofs" "$home/daemons"
    [ -e "$home/lab" ] || rm -f "$home/packages"
    own_paths | while IFS= read -r path; do delete_own "$path" || exit 1; done || return 1
    rmdir /opt/ordeal 2>/dev/null || :
}

case $verb in
check | adopt) each "$verb" "$@" ;;
claim | empty | keep)
    found=$(each check "$@") || exit 1
    printf '%s\n' "$found"
    case $newline$found in *"${newline}refused "*) exit 0 ;; esac
    mkdir -p "$proofs" || exit 1
    [ "$verb" != claim ] && [ -e "$claimed" ] || touch "$claimed" || exit 1
    each claim "$@" || exit 1
    [ "$verb" = claim ] || each "$verb" "$@"
    ;;
list)
    own_paths | sed 's/^/path /'
    set_aside_in "$home" | sed 's/^/aside /'
    recorded data | while IFS= read -r path; do
        for kept in "$path".set-aside.[0-9]*; do
            has_own_name "$kept" || ! exists "$kept" || printf 'kept %s: it was set aside\n' "$kept"
        done
    done
    for entry in data file; do recorded $entry | while IFS= read -r path; do foresee $entry "$path"; done; done
    # A host that runs labs needs the packages that it has installed for them.
    [ -e "$home/lab" ] || [ ! -e "$home/packages" ] || sed -n 's/^./package &/p' "$home/packages"
    ;;
purge) set_aside_in "$home" | while IFS= read -r path; do
    [ -z "$(mount_below "$path")" ] || fail "$path: a file system is mounted below it"
    delete_folder "$path" || exit 1
done ;;
undo) undo_all ;;
remove) remove ;;
*) fail "unknown command $verb" ;;
esac
