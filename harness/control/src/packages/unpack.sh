# Unpacks a package of another Debian release into a folder, without installing anything. The package
# comes from the mirror that this machine uses, and apt checks its signature.
# Usage: PACKAGE RELEASE FOLDER
set -eu
package=$1
release=$2
folder=$3
mirror() { apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 2>/dev/null | head -n 1; }
# The package lists may be missing.
[ "$(mirror)" ] || ! command -v apt-get >/dev/null || apt-get update -q >&2 || true
if [ -z "$(mirror)" ]; then
    echo "this needs apt with a Debian mirror, which this machine lacks; choose another version, or give your own build" >&2
    exit 1
fi
mkdir -p -- "${folder%/*}"
work=$(mktemp -d -- "$folder.XXXXXX")
trap 'rm -rf -- "$work"' EXIT
cd -- "$work"
mkdir -p lists/partial cache
echo "deb [target=Packages] $(mirror) $release main" >sources.list
apt() {
    apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=- \
        -o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work/cache" -o Dir::State::status=/dev/null \
        -o "APT::Sandbox::User=$(id -un)" "$@" >&2
}
apt update --error-on=any
apt download -- "$package"
dpkg-deb --extract ./*.deb files
dpkg-deb --field ./*.deb Version >files/version
# Another run may have been faster.
mv -T files "$folder" || [ -e "$folder/version" ]
