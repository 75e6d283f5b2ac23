# shellcheck shell=sh disable=SC2154  # tools.sh precedes this text, and sets the variables
# Builds statically linked programs for x86-64 or arm64, with a pinned toolchain.

# Makes `cargo` build for a processor. Sets `target`.
aim_at() { # PROCESSOR
    provide "cross-$1"
    PATH=$tool/bin:$PATH target=$1-unknown-linux-gnu
    activate_rust
    unset CARGO_ENCODED_RUSTFLAGS
    # This compiler gives a position-independent program a library path, with which a static one crashes as it starts.
    export RUSTFLAGS='-C target-feature=+crt-static -C relocation-model=static'
    export CARGO_BUILD_TARGET="$target" "CC_$1_unknown_linux_gnu=$1-conda-linux-gnu-gcc"
    export "CARGO_TARGET_$(echo "$1" | tr '[:lower:]' '[:upper:]')_UNKNOWN_LINUX_GNU_LINKER=$1-conda-linux-gnu-gcc"
}

# SOURCE is a folder with a part of the repository, or the version of the published crate.
build_agent() { # PROCESSOR SOURCE FILE
    begin "${3%/*}"
    aim_at "$1"
    export CARGO_TARGET_DIR="$work/target" CARGO_PROFILE_RELEASE_STRIP=symbols
    case $2 in
    /*)
        mkdir "$work/harness"
        cp -R "$2/harness/agent" "$work/harness"
        cp "$2/Cargo.lock" "$work"
        sed '/^members = \[$/,/^]$/c members = ["harness/agent"]' "$2/Cargo.toml" >"$work/Cargo.toml"
        cargo build --release --features test-program --manifest-path "$work/harness/agent/Cargo.toml"
        built=$work/target/$target/release
        ;;
    *)
        cargo install --locked --features test-program --root "$work" --target "$target" "ordeal-agent@=$2"
        built=$work/bin
        ;;
    esac
    mv -f -- "$built/injector-under-test" "$3"
}
