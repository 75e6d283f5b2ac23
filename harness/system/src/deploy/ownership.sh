# shellcheck shell=sh
# Decides whether a path belongs to Ordeal. `footprint.sh` follows this text, and uses it before each deletion.
#
# The ledger only says where Ordeal has been. What is there now is Ordeal's if it matches the proof that was taken
# when Ordeal wrote it. A line of the ledger is `KIND PATH`, where PATH has no symbolic links before its last name:
#   data    a data folder                  moved   a folder that was renamed to PATH.before-ordeal
#   file    a file                         saved   a file or empty folder with a copy in $originals
#   parent  a folder created for these     user    in place of a path, an account that was created
# A proof is a file with the line `data|file|log SINCE IDENTITY`. Nothing in a data folder is older than SINCE.
set -u
export LC_ALL=C
home=/var/lib/ordeal
ledger=$home/footprint
proofs=$home/proofs
aside=.before-ordeal

is_recorded() { grep -qsxF -- "$1 $2" "$ledger"; }
recorded() { [ ! -e "$ledger" ] || sed -n "s/^$1 //p" "$ledger"; }
record() { is_recorded "$1" "$2" || printf '%s %s\n' "$1" "$2" >>"$ledger" || exit 1; }
unrecord() {
    is_recorded "$1" "$2" || return 0
    grep -vxF -- "$1 $2" "$ledger" >"$ledger.new"
    [ $? -le 1 ] && mv -f -- "$ledger.new" "$ledger" || exit 1
}

exists() { [ -e "$1" ] || [ -L "$1" ]; }
is_within() { case $1/ in "$2"/*) ;; *) return 1 ;; esac; } # PATH FOLDER
has_content() { [ -d "$1" ] && [ "$(cd -- "$1" && find . -mindepth 1 ! -path ./lost+found | head -n 1)" ]; }

# Unlike `mountpoint` and `--one-file-system`, this also sees bind mounts of the same file system.
mounts() { grep -F -- "$1" /proc/self/mountinfo | cut -d ' ' -f 5 | sed 's/\\040/ /g; s/\\011/\t/g; s/\\134/\\/g'; } # TEXT
is_mounted() { mounts '' | grep -qxF -- "$1"; }
# The injector mounts its file system only on a data folder that was just emptied.
is_injected() { mounts ' ordeal-disk ' | grep -qxF -- "$1"; }

# Turns `SECONDS DATE TIME ZONE` into seconds with nine decimals. uutils ignores or rounds those of `%.9W` and `%.9Y`.
with_decimals() { sed 's/ .*\(\.[0-9]*\) .*/\1/'; }
modified() { stat -c '%Y %y' -- "$1" | with_decimals; }

# Fails if the file system or `stat` does not know when a file was created.
birth() { stat -c '%W %w' -- "$1" 2>/dev/null | with_decimals | grep '^[1-9]'; }

# Prints a word that changes when a folder or a log is replaced, and when another file is changed.
identity() { # KIND PATH
    if ! exists "$2"; then
        echo none
    elif [ "$1" = file ]; then
        stat -c '%i-%s-%Y %y' -- "$2" | with_decimals
    else
        # The generation tells apart two files that get the same inode.
        birth "$2" || echo "$(stat -c %i -- "$2")-$(lsattr -vd -- "$2" 2>/dev/null | cut -d ' ' -f 1)"
    fi
}

proof_of() { echo "$proofs/$(printf %s "$1" | sha256sum | cut -c 1-32)"; }
has_proof() { [ -s "$(proof_of "$1")" ]; }
prove() { # KIND PATH SINCE
    proof=$(proof_of "$2")
    echo "$1 $3 $(identity "$1" "$2")" >"$proof.new" && mv -f -- "$proof.new" "$proof" || exit 1
}

# Succeeds if something in a folder was created before a time. A hard link is not the only name of its file.
has_older() { # FOLDER TIME
    (cd -- "$1" && find . -xdev -mindepth 1 ! -path ./lost+found \( -type d -o -links 1 \) -exec stat -c '%W %w' {} +) 2>/dev/null |
        with_decimals | awk -v since="$2" '$1 + 0 > 0 && $1 + 0 < since + 0 { found = 1 } END { exit !found }'
}

list_files() { (cd -- "$1" && find . -xdev -type f -printf '%p %s %T@\n') 2>/dev/null; }
has_copies() { [ "$({ list_files "$1" && list_files "$2"; } | sort | uniq -d | head -n 1)" ]; } # FOLDER ORIGINAL

# Prints why a path may be somebody else's, unless its own proof holds.
doubt() (
    ! is_injected "$1" || exit 0
    if ! read -r kind since known 2>/dev/null <"$(proof_of "$1")"; then
        echo "nothing proves that Ordeal wrote it"
    elif [ "$(identity "$kind" "$1")" != "$known" ]; then
        echo "it was changed or replaced after Ordeal wrote it"
    elif [ "$kind" != data ] || ! has_content "$1"; then
        :
    elif has_older "$1" "$since"; then
        echo "older files were moved into it"
    elif is_recorded moved "$1" && { ! has_content "$1$aside" || has_copies "$1" "$1$aside"; }; then
        echo "its earlier files may have been put back"
    fi
)

has_own_name() { case $1 in "$home"/* | /var/log/ordeal-*.log | /var/log/ordeal-*.log.trace) ;; *) return 1 ;; esac; }

# Prints the recorded data folders that contain a path.
folders_around() { recorded data | while IFS= read -r outer; do [ "$outer" = "$1" ] || ! is_within "$1" "$outer" || printf '%s\n' "$outer"; done; }
is_in_own_folder() { [ "$(folders_around "$1" | while IFS= read -r outer; do [ "$(doubt "$outer")" ] || echo yes; done)" ]; }

is_ours() { has_own_name "$1" || [ -z "$(doubt "$1")" ] || is_in_own_folder "$1"; }
