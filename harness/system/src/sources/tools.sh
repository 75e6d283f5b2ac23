#!/bin/sh
# Functions that provide the clients of registries: the machine's own, or else pinned ones from conda-forge.
# `tools.rs` puts them before a script. Lines on descriptor 3 are progress.
#
# Environment:
#   ORDEAL_TOOLS    the folder of micromamba and the toolchains
#   ORDEAL_LOCK     the content of `tools.lock`
#   ORDEAL_INSTALL  a script that installs Debian packages
set -euf
umask 022
exec 3>&1 >&2
root=${ORDEAL_TOOLS:?} lock=${ORDEAL_LOCK:?} install=${ORDEAL_INSTALL:?}
unset ORDEAL_TOOLS ORDEAL_LOCK ORDEAL_INSTALL
PATH=$PATH:$root/bin
processor=$(uname -m)
case $processor in
x86_64) platform=linux-64 ;;
*) platform=linux-$processor ;;
esac
platform=${CONDA_SUBDIR:-$platform}

note() { echo "$*" >&3; }

# Status 70 says that the last line explains the failure.
fail() {
    echo "$*" >&2
    exit 70
}

has() { command -v "$1" >/dev/null; }

# Makes the temporary folder `work`.
begin() { # PARENT
    mkdir -p -- "$1"
    work=$(mktemp -d -- "$1/work.XXXXXX")
    trap 'chmod -R u+w -- "$work" && rm -rf -- "$work"' EXIT
    trap 'exit 1' HUP INT TERM
}

is_at_least() { # VERSION MINIMUM
    [ "$1" ] && printf '%s\n' "$2" "$1" | sort -C -V
}

# Prints a column of a tool's rows in the lock.
locked() { # TOOL PLATFORM COLUMN
    printf '%s\n' "$lock" | sed -n "s/^$1 $2 //p" | cut -d ' ' -f "$3"
}

# Sets `python`. Nodes and client programs use the one in /usr/bin.
find_python() {
    python=/usr/bin/python3
    [ -x $python ] || python=$(command -v python3)
}

# True if `python` has pip, or can make it from its standard library. Sets `pip_path`.
find_pip() {
    pip_path=
    ! "$python" -m pip --version >/dev/null 2>&1 || return 0
    "$python" -m venv "$work/pip" >/dev/null 2>&1 &&
        pip_path=$(find "$work/pip/lib" -maxdepth 2 -name site-packages)
}

# Debian and Ubuntu leave pip out of Python's standard library.
install_pip() {
    has apt-get || fail "this machine has no client for PyPI or conda-forge; install Python's pip, or micromamba"
    note "install python3-pip, because this machine has neither pip nor micromamba"
    sh -c "$install" install python3-pip || fail "cannot install python3-pip; install it as root, or micromamba"
    python=/usr/bin/python3 pip_path=
}

# Sets `python` and `pip_path`, for `pip_install`.
need_pip() {
    if find_python && find_pip; then return; fi
    if ! has micromamba; then install_pip && return; fi
    provide python
    pip_path=$(find "$tool/lib" -maxdepth 2 -name site-packages)
    python=${python:-$tool/bin/python3}
}

pip_install() {
    PYTHONPATH=${pip_path:-${PYTHONPATH:-}} "$python" -m pip install --quiet --no-input --disable-pip-version-check "$@"
}

# Few distributions have a client for conda-forge. The conda project's library on PyPI installs one.
need_micromamba() {
    if has micromamba; then return; fi
    digest=$(locked micromamba "$platform" 2) package=$(locked micromamba "$platform" 1)
    [ "$digest" ] || fail "no client for conda-forge is pinned for $processor; install micromamba"
    need_pip
    "$python" -c 'import sys; sys.exit(sys.version_info < (3, 9))' ||
        fail "Python 3.9 is needed to get a client for conda-forge; install micromamba"
    note "install micromamba, the client for conda-forge"
    echo "$(locked rattler "$platform" 1) --hash=sha256:$(locked rattler "$platform" 2)" >"$work/rattler.txt"
    pip_install --no-deps --only-binary :all: --require-hashes --target "$work/rattler" --requirement "$work/rattler.txt" ||
        fail "cannot get py-rattler from PyPI, which installs the client for conda-forge; install micromamba"
    PYTHONPATH=$work/rattler "$python" - "$work" "$package" "$digest" <<'END' ||
import asyncio, os, pathlib, sys
import rattler

async def main():
    work, package, digest = pathlib.Path(sys.argv[1]), *sys.argv[2:]
    records = await rattler.solve(["conda-forge"], [package], virtual_packages=rattler.VirtualPackage.detect())
    found = [record.sha256.hex() for record in records]
    if found != [digest]:
        sys.exit(f"wrong checksum: expected {digest}, found {' '.join(found)}")
    await rattler.install(records, work / "micromamba", cache_dir=work / "packages", show_progress=False)

asyncio.run(main())
os._exit(0)  # the library's threads can crash while Python shuts down
END
        fail "cannot get micromamba from conda-forge; install it in another way"
    mkdir -p -- "$root/bin" && mv -f -- "$work/micromamba/bin/micromamba" "$root/bin"
}

conda() { # VERB ARGUMENT...
    verb=$1 && shift
    MAMBA_ROOT_PREFIX=$root micromamba "$verb" --override-channels --channel conda-forge "$@"
}

# Fails with an explanation if a package was only built for x86-64.
check_processor() { # PACKAGE...
    [ "$platform" != linux-64 ] || return 0
    is_built() { conda search --json --platform "$1" "$2" 2>/dev/null | grep -q '"sha256"'; }
    for package; do
        if ! is_built "$platform" "$package" && is_built linux-64 "$package"; then
            fail "conda-forge has $package for x86-64, but not for $(echo "${platform#*-}" | sed s/aarch64/arm64/);" \
                "choose another version, or give your own build as a path or URL"
        fi
    done
}

# Installs a toolchain of the lock, unless it is there. Sets `tool` to its folder.
provide() { # TOOL
    packages=$(locked "$1" "$platform" 1) digests=$(locked "$1" "$platform" 2 | sort)
    # Other processors have the same versions, with the checksums of the channel's index.
    [ "$packages" ] || packages=$(locked "$1" any 1)
    tool=$root/tools/$1-$(echo "$platform $packages $digests" | sha256sum | cut -c -8)
    if [ -e "$tool/complete" ]; then return; fi
    wanted=$(locked "$1" any 1 | paste -s -d ' ')
    # In a subshell, because it sets the same variables.
    (need_micromamba)
    mkdir -p -- "$root/tools"
    # Another run may install it at the same time.
    (
        flock 4
        if [ -e "$tool/complete" ]; then exit; fi
        note "install $wanted from conda-forge, because this machine's is missing or too old"
        rm -rf -- "$tool"
        # shellcheck disable=SC2086
        set -- --yes --prefix "$tool" $packages
        if ! conda create --dry-run --json "$@" >"$work/plan.json"; then
            # shellcheck disable=SC2086
            check_processor $wanted
            cat "$work/plan.json"
            fail "cannot get $wanted from conda-forge; install this toolchain in another way"
        fi
        # The client checks each download against the checksum in its plan.
        found=$(sed -n 's/.*"sha256": *"\([0-9a-f]*\)".*/\1/p' "$work/plan.json" | sort -u)
        [ -z "$digests" ] || [ "$found" = "$digests" ] ||
            fail "the packages of $wanted in conda-forge do not have the pinned checksums; check your mirror"
        conda create --quiet "$@" || fail "cannot install $wanted from conda-forge"
        : >"$tool/complete"
    ) 4>"$tool.lock"
}

# Runs a function in an empty folder, with the machine's toolchain if it has the minimum version. If it has
# not, or if its output says that the toolchain is too old, the function runs with the pinned one.
with_toolchain() { # TOOL VERSION MINIMUM TOO_OLD FUNCTION ARGUMENT...
    toolchain=$1 version=$2 minimum=$3 too_old=$4
    shift 4
    if is_at_least "$version" "$minimum"; then
        mkdir "$work/own"
        # In a condition, the function would go on after an error.
        set +e
        (set -e && cd "$work/own" && "$@") >"$work/output" 2>&1
        status=$?
        set -e
        pinned=$(locked "$toolchain" any 1 | sed -n '1s/.*=//p')
        if [ $status = 0 ] || is_at_least "$version" "$pinned" || ! grep -qE "$too_old" "$work/output"; then
            cat "$work/output"
            return $status
        fi
    fi
    provide "$toolchain"
    PATH=$tool/bin:$PATH
    "activate_$toolchain"
    "$@"
}

activate_go() { unset GOROOT; }

activate_rust() {
    unset RUSTC RUSTUP_TOOLCHAIN
    export CC="$tool/bin/$processor-conda-linux-gnu-gcc" AR="$tool/bin/$processor-conda-linux-gnu-ar"
    export "CARGO_TARGET_$(echo "$processor" | tr '[:lower:]' '[:upper:]')_UNKNOWN_LINUX_GNU_LINKER=$CC"
}

activate_java() {
    export JAVA_HOME="$tool/lib/jvm"
    # The machine's list of certificate authorities also has those of its owner's proxies.
    for store in /etc/ssl/certs/java/cacerts /etc/pki/java/cacerts; do
        [ ! -r $store ] || export MAVEN_OPTS="-Djavax.net.ssl.trustStore=$store ${MAVEN_OPTS:-}"
    done
}

# Makes a Python environment that also sees the machine's libraries.
python_environment() { # FOLDER PACKAGE...
    begin "$root"
    pip_path=
    if ! { find_python && "$python" -m venv --clear --system-site-packages "$1" >/dev/null 2>&1; }; then
        need_pip
        "$python" -m venv --clear --system-site-packages --without-pip "$1"
    fi
    python=$1/bin/python3
    shift
    pip_install -- "$@"
}
