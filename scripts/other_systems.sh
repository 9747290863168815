#!/usr/bin/env bash
# Type-checks noex for macOS and Windows, on Linux. Nothing is linked or run.
#
#   macOS      the whole workspace, with its tests, examples and benchmarks
#   Windows    the library with all features, the program `noex`, and the first program of README.md
#
# The script needs the standard libraries of both systems. If `rustup target add` has not installed
# them, it gets them from conda-forge with micromamba, together with a compiler that matches.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

macos=aarch64-apple-darwin
windows=x86_64-pc-windows-msvc
# conda-forge has no standard library for macOS in the `rust-version` of Cargo.toml.
version=1.96.0
place=$PWD/target/other-systems

has_libraries() {
    [[ -d $1/lib/rustlib/$macos && -d $1/lib/rustlib/$windows ]]
}

if ! has_libraries "$(rustc --print sysroot)"; then
    toolchain=$place/rust-$version
    if ! has_libraries "$toolchain"; then
        if ! command -v micromamba >/dev/null; then
            echo "run \`rustup target add $macos $windows\`, or install micromamba" >&2
            exit 1
        fi
        micromamba create --yes --quiet --prefix "$toolchain" --channel conda-forge \
            "rust=$version" "rust-std-$macos=$version" "rust-std-$windows=$version"
    fi
    export RUSTC=$toolchain/bin/rustc
fi

# Build scripts compile C for the target, but a type check does not read the result. So this
# stand-in for the compiler and the archiver only creates the files that they would write.
mkdir -p "$place"
cat >"$place/stand-in" <<'END'
#!/bin/sh
for word; do
    case $word in
        -out:*) : >"${word#-out:}" ;;
        *.a) : >"$word" ;;
    esac
done
END
chmod +x "$place/stand-in"
for target in "$macos" "$windows"; do
    export "CC_${target//-/_}=$place/stand-in" "AR_${target//-/_}=$place/stand-in"
done

export CARGO_TARGET_DIR=$place/built
# Code that only Linux uses must not cause warnings elsewhere.
check=(cargo check --quiet --keep-going --config 'build.rustflags=["--deny=warnings"]')

echo "macOS: the workspace"
"${check[@]}" --target "$macos" --workspace --all-targets

echo "Windows: the library with all features"
"${check[@]}" --target "$windows" --package noex --all-features

echo "Windows: the program noex"
"${check[@]}" --target "$windows" --package noex-cli

echo "Windows: the first program of README.md"
# Prints the first code block of README.md in this language.
# shellcheck disable=SC2016 # The backquotes are Markdown.
block() {
    sed -n '/^```'"$1"'$/,/^```$/{/^```$/q;/^```/!p}' README.md
}
mkdir -p "$place/hello/src"
block rust,no_run >"$place/hello/src/main.rs"
{
    printf '[workspace]\n[package]\nname = "hello"\nedition = "2024"\n'
    block toml | sed 's|"../noex"|"../../.."|'
} >"$place/hello/Cargo.toml"
cp Cargo.lock "$place/hello"
"${check[@]}" --target "$windows" --manifest-path "$place/hello/Cargo.toml"
