# Removes the packages that install.sh has installed, unless other packages now need them. Prints
# their names.
set -eu
noted=/var/lib/ordeal/packages
[ -s "$noted" ] || exit 0
export DEBIAN_FRONTEND=noninteractive
apt-mark auto $(cat "$noted") >/dev/null 2>&1
unused=$(apt-get autoremove --simulate -q | sed -n 's/^Remv \([^ :]*\).*/\1/p' | grep -xF -f "$noted") || true
[ -z "$unused" ] || apt-get purge -y -q -o DPkg::Lock::Timeout=300 -- $unused >&2
rm -f "$noted"
printf '%s\n' $unused
