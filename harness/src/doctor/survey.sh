#!/bin/sh
# Prints facts about a host as lines of `NAME VALUE`. It needs hardly any tool, because it looks for them.
# Arguments: `find=NAME` for a program or file to look for, and `place=FILE` for a program that will be uploaded.
set -u

# shellcheck source=/dev/null
echo "distribution $([ ! -r /etc/os-release ] || . /etc/os-release && echo "${ID-} ${ID_LIKE-}")"
echo "processor $(uname -m)"
glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) && echo "$glibc"
for emulator in /proc/sys/fs/binfmt_misc/*; do echo "emulator ${emulator##*/}"; done
while read -r name value; do [ "$name" != CapEff: ] || echo "capabilities $value"; done </proc/self/status
df -Pk /var/lib 2>/dev/null | { read -r _ && read -r _ _ _ free _ && echo "free $((free / 1024))"; }

# Tries the options that Ordeal's scripts use, and that smaller versions of a tool lack, such as those of busybox.
is_fit() { # TOOL
    case $1 in
    find) find / -maxdepth 0 -samefile / -lname '' -printf '' ;;
    grep) printf 'a\0b\0' | grep -qszxF --no-group-separator b ;;
    xargs) xargs -r -d '\n' -a /dev/null ;;
    flock) flock -s -w 1 0 </proc/self/stat ;;
    realpath) realpath -m -- /no/such/file ;;
    date) [ "$(date +%s%N)" -gt 1000000000000 ] ;;
    tar) tar --sparse --preserve-permissions -cPf /dev/null /dev/null ;;
    ip) ip -force -oneline -batch /dev/null ;;
    tc) tc -V ;;
    umount) umount --lazy --no-canonicalize --version ;;
    esac >/dev/null 2>&1
}

for argument; do
    name=${argument#*=}
    case $argument in
    find=/*) [ -e "$name" ] || printf 'missing %s\n' "$name" ;;
    find=*)
        if ! command -v -- "$name" >/dev/null; then
            printf 'missing %s\n' "$name"
        elif ! is_fit "$name"; then
            printf 'missing %s\nunfit %s\n' "$name" "$name"
        fi
        ;;
    place=*)
        place=$name
        until [ -e "$place" ]; do place=$(dirname -- "$place") || break; done
        case ,$(findmnt -no OPTIONS -T "$place" 2>/dev/null | tail -n 1), in *,noexec,*) printf 'noexec %s\n' "$name" ;; esac
        ;;
    esac
done
