#!/bin/sh
# Fetches a server with its registry's client, and packs it into CACHE/files.tar, with the digest in
# CACHE/digest. Programs end up in bin/, and libraries for Java and Python in lib/.
# It runs after `tools.sh`.
#
# Usage: KIND NAME CACHE FOLDER MAIN LOCK ARGUMENT...
#   NAME    the name of a program that is built here, or that is given as a single file
#   FOLDER  where the nodes unpack the files
#   MAIN    a source file to build with the packages, or nothing
#   LOCK    its Cargo.lock, or nothing
# The arguments are pinned packages; for `debian` their folders; for `path` a path; for `path` and `url` then a digest.
# shellcheck disable=SC2154
set -euf
kind=$1 name=$2 cache=$3 folder=$4 main=$5 cargo_lock=$6
shift 6
begin "$cache"
files=$work/files
mkdir "$work/build"
cd "$work/build"

fetch_conda() {
    need_micromamba
    # Some programs have their folder compiled in, so the client must know the one on the nodes.
    conda create --yes --prefix "$files" --relocate-prefix "$folder" --always-copy "$@" ||
        { check_processor "$@" && exit 1; }
    rm -rf "$files/include" "$files/share/doc" "$files/share/man" "$files/conda-meta"
    find "$files" -name '*.a' -type f -delete
}

fetch_pypi() {
    need_pip
    # With this variable, compiled modules stay valid although the times of the files change.
    export SOURCE_DATE_EPOCH=315532800
    pip_install --target "$files/lib" -- "$@"
    [ ! -d "$files/lib/bin" ] || mv "$files/lib/bin" "$files/bin"
}

fetch_maven() {
    about=$(mvn --batch-mode --version 2>/dev/null) || about=
    java=$(echo "$about" | sed -n 's/^Java version: \([0-9.]*\).*/\1/p') minimum=1.8
    [ -z "$main" ] || java=$(javac -version 2>/dev/null | cut -d ' ' -f 2) minimum=11
    is_at_least "$(echo "$about" | sed -n 's/.*Apache Maven \([0-9.]*\).*/\1/p')" 3.6.3 || java=
    with_toolchain java "$java" $minimum 'class file has wrong version' build_maven "$@"
}

build_maven() {
    {
        echo '<project><modelVersion>4.0.0</modelVersion>'
        echo '<groupId>ordeal</groupId><artifactId>server</artifactId><version>1</version><dependencies>'
        printf '%s\n' "$@" | while IFS=: read -r group artifact version; do
            echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version></dependency>"
        done
        echo '</dependencies></project>'
    } >pom.xml
    # By default, Maven only warns of a wrong checksum, and looks for a newer snapshot once a day.
    mvn --batch-mode --quiet --strict-checksums --update-snapshots \
        org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies \
        -DincludeScope=runtime "-DoutputDirectory=$files/lib"
    if [ "$main" ]; then
        javac --release 11 -proc:none -cp "$files/lib/*" -d classes "$main"
        jar --create --file "$files/lib/$name.jar" -C classes .
    fi
}

fetch_go() {
    # Older versions ignore which one a module needs.
    with_toolchain go "$(go env GOVERSION 2>/dev/null | sed 's/^go//; s/[ -].*//')" 1.21 \
        'requires go >=|toolchain not available|download go1' build_go "$@"
}

build_go() {
    # The module proxy has the toolchains that are newer than any package.
    export GO111MODULE=on GOWORK=off CGO_ENABLED=0 GOTOOLCHAIN="${GOTOOLCHAIN:-auto}"
    go mod init ordeal/server 2>/dev/null
    go get "$@"
    if [ "$main" ]; then cp -- "$main" main.go && set -- .; fi
    go build -mod=mod -buildvcs=false -ldflags '-s -w' -o "$files/bin/$name" "${1%@*}"
}

fetch_crate() {
    cargo=$(has cc && cargo --version 2>/dev/null | cut -d ' ' -f 2) || cargo=
    with_toolchain rust "$cargo" 1.85 'requires rustc|requires the Cargo feature' build_crate "$@"
}

build_crate() {
    if [ -z "$main" ]; then
        cargo install --quiet --locked --no-track --root "$files" -- "$@"
        return
    fi
    printf '[workspace]\n[package]\nname = "%s"\nversion = "0.0.0"\nedition = "2021"\n[dependencies]\n' "$name" >Cargo.toml
    for package; do printf '"%s" = "=%s"\n' "${package%@*}" "${package#*@}" >>Cargo.toml; done
    mkdir src && cp -- "$main" src/main.rs
    if [ "$cargo_lock" ]; then
        # `cargo install --locked` would replace the versions that do not fit.
        cp -- "$cargo_lock" Cargo.lock && cargo fetch --quiet --locked
    fi
    cargo install --quiet --no-track ${cargo_lock:+--locked} --root "$files" --path .
}

fetch_debian() { # FOLDER...
    for package; do cp -a --remove-destination -- "$package/." "$files"; done
    cp -- "$1/version" "$files"
    mkdir -p "$files/bin"
    (cd "$files/bin" && find ../usr/bin ../usr/sbin -maxdepth 1 ! -type d -exec ln -s {} . \; 2>/dev/null) || :
}

verify() { # FILE DIGEST
    [ -f "$1" ] || fail "only a file can have a checksum"
    found=$(sha256sum <"$1")
    [ "${found%% *}" = "$2" ] || fail "wrong checksum: expected $2, found ${found%% *}"
}

# Unpacks an archive, or copies a single program.
take_file() { # FILE ITS_NAME
    case $2 in
    *.tar | *.tar.* | *.tgz) mkdir top && tar --extract --no-same-owner --directory top --file "$1" ;;
    *.zip) mkdir top && unzip -q "$1" -d top ;;
    *.jar) install -D -m 644 -- "$1" "$files/lib/$name.jar" && return ;;
    *) install -D -m 755 -- "$1" "$files/bin/$name" && return ;;
    esac || fail "cannot unpack $2"
    # Most archives have everything in one folder, which is named after the release.
    only=$(find top -mindepth 1 -maxdepth 1)
    if [ -d "$only" ] && [ ! -L "$only" ] && [ "$only" != top/bin ] && [ "$only" != top/lib ]; then
        mv -- "$only" "$files"
    else
        mv top "$files"
    fi
}

fetch_path() { # PATH DIGEST
    [ -z "$2" ] || verify "$1" "$2"
    if [ -d "$1" ]; then
        case $cache/ in "$1"/*) fail "the folder contains Ordeal's cache; name a folder with only the server" ;; esac
        cp -a -- "$1/." "$files"
    else
        take_file "$1" "${1##*/}"
    fi
    [ -z "$(find "$1" -maxdepth 0 ! -perm -o=r)" ] || chmod go= -- "$files"
}

fetch_url() { # URL DIGEST
    curl --fail --silent --show-error --location --globoff --proto '=http,https' --connect-timeout 30 \
        --speed-limit 1 --speed-time 60 --max-filesize 4G --output download --url "$1"
    verify download "$2"
    take_file "$PWD/download" "${1%%[?#]*}"
}

"fetch_$kind" "$@"
[ -e "$files/bin" ] || ln -s . "$files/bin"
# Daemons that are not root must be able to read a published server. The user's private files stay private.
case $kind in
path | url)
    readers=u private=$(cd "$files" && find . ! -type l ! -perm -o=r -print -quit)
    [ -z "$private" ] || note "private:$private"
    ;;
*) readers=a ;;
esac
umask 077
# The same files give the same digest.
tar --create --sort=name --mtime=@315532800 --owner=0 --group=0 --numeric-owner --mode=$readers+rX,u+w,go-w,ug-s \
    --directory "$files" --file "$work/files.tar" .
[ $readers = u ] || chmod 644 "$work/files.tar"
umask 022
sha256sum <"$work/files.tar" | cut -d ' ' -f 1 >"$work/digest"
mv -f -- "$work/files.tar" "$work/digest" "$cache"
