#!/bin/sh
# Unpacks a server on a node. All servers lie side by side in one folder, which `ordeal uninstall` removes.
#
#   check FOLDER DIGEST PROCESSOR   prints `current` if the folder has these files
#   unpack FOLDER DIGEST            replaces the folder with the archive on stdin
set -eu
verb=$1 folder=$2 digest=$3
if [ -L "${folder%/*}" ] || [ -L "$folder" ]; then
    echo "${folder%/*} must be a folder without links to other places; remove the link" >&2
    exit 1
fi
if [ "$verb" = check ]; then
    if [ "$4" ] && [ "$4" != "$(uname -m)" ]; then
        echo "it was fetched for $4, but the host is $(uname -m); give the host's build as a path or URL" >&2
        exit 1
    fi
    [ "$(cat -- "$folder.digest" 2>/dev/null)" != "$digest" ] || [ ! -d "$folder" ] || echo current
    exit
fi
umask 022
mkdir -p -- "${folder%/*}"
new=$(mktemp -d -- "$folder.XXXXXX")
trap 'rm -rf --one-file-system -- "$new"' EXIT
# The archive also has the mode of the folder itself.
tar --extract --no-same-owner --preserve-permissions --directory "$new"
rm -rf --one-file-system -- "$folder.digest" "$folder"
mv -T -- "$new" "$folder"
echo "$digest" >"$folder.digest"
