#!/usr/bin/env bash
# Runs inside a host of hosts.sh. Boots systemd with only Ordeal's units, prints the names of the processes that
# run then, and ends them all. It has namespaces of its own, an empty /run, and a cgroup without controllers.
set -euo pipefail
units=$(mktemp -d) cgroups=$(mktemp -d)
mkdir "$units/multi-user.target.wants"
cp -P /etc/systemd/system/ordeal-* "$units"
find /etc/systemd/system/multi-user.target.wants -name 'ordeal-*' -exec cp -Pt "$units/multi-user.target.wants" {} +
for target in sysinit basic network-online multi-user; do echo '[Unit]' >"$units/$target.target"; done
cat >"$units/report.service" <<END
[Unit]
Wants=multi-user.target
After=multi-user.target
SuccessAction=exit-force
FailureAction=exit-force
[Service]
Type=oneshot
ExecStart=/bin/sh -c "sleep 1; ps -eo comm >$units/processes"
END

mount -t cgroup2 none "$cgroups"
outer=$(mktemp -d "$cgroups$(sed -n 's/^0:://p' /proc/self/cgroup)/ordeal-test.XXXXXX")
trap 'find "$outer" -depth -type d -delete; umount "$cgroups"' EXIT
mkdir "$outer/boot"
(
    echo "$BASHPID" >"$outer/boot/cgroup.procs"
    container=ordeal SYSTEMD_UNIT_PATH=$units SYSTEMD_GENERATOR_PATH=$units/none \
        exec timeout -s KILL 100 unshare --cgroup --mount --pid --kill-child --mount-proc sh -ec '
        mount -o bind,ro /proc/sys /proc/sys
        mount -t tmpfs tmpfs /run
        mount -t cgroup2 none /sys/fs/cgroup
        exec /lib/systemd/systemd --unit report.service --default-standard-output null'
) >&2 || true
cat "$units/processes"
