# Installs Debian packages without starting or enabling their services. Arguments: the packages.
# Newly installed packages are recorded in a file, for remove.sh.
set -eu
noted=/var/lib/ordeal/packages
policy=/usr/sbin/policy-rc.d
export DEBIAN_FRONTEND=noninteractive
if ! command -v apt-get >/dev/null; then
    echo "this is not a Debian system; install these packages in another way: $*" >&2
    exit 1
fi
if [ "$(id -u)" != 0 ] || [ ! -O /etc ]; then
    echo "this requires root; run: sudo apt-get install $*" >&2
    exit 1
fi
installed() { dpkg-query -W -f '${db:Status-Abbrev} ${Package}\n' | sed -n 's/^ii  *//p'; }
install() {
    apt-get install -y -q --no-install-recommends -o DPkg::Lock::Timeout=300 -- "$@" </dev/null 9<&-
}
# Another installation would remove the policy too early, and `apt-get update` waits for no lock.
exec 9</var/lib/apt
! command -v flock >/dev/null || flock 9
before=$(installed)
if [ ! -e "$policy" ]; then
    trap 'rm -f "$policy"' EXIT
    trap 'exit 1' HUP INT TERM
    printf '#!/bin/sh\nexit 101\n' >"$policy"
    chmod 755 "$policy"
fi
# The package lists may be missing or outdated.
install "$@" >&2 || { apt-get update -q >&2; install "$@" >&2; }
new=$(installed | grep -vxF -e "$before") || true
mkdir -p "${noted%/*}"
printf '%s\n' $new >>"$noted"
if command -v systemctl >/dev/null && [ -n "$new" ]; then
    dpkg -L $new | sed -n 's|.*/systemd/system/\([^/@]*\.service\)$|\1|p' | sort -u |
        while read -r unit; do systemctl disable "$unit" >/dev/null 2>&1 || true; done
fi
