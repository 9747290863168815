#!/usr/bin/env bash
# Uses the crates as they would come from the registry: from their archives, and with the newest
# dependencies instead of those in Cargo.lock. It builds the program `noex` and the first program of
# README.md, with all features, and runs the latter on two nodes.
#
# usage: scripts/archives.sh
#
# It needs jq. CARGO_TARGET_DIR keeps the build of the dependencies for the next run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
unset "${!NOEX_@}"
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR-$work/target} CARGO_PROFILE_DEV_DEBUG=false

fail() {
    echo "archives: $*" >&2
    tail -n 30 "$work"/*.log >&2 || true
    exit 1
}

# Prints the first code block of README.md in this language.
# shellcheck disable=SC2016 # The backquotes are Markdown.
block() {
    sed -n '/^```'"$1"'$/,/^```$/{/^```$/q;/^```/!p}' README.md
}

metadata=$(cargo metadata --no-deps --format-version 1)
query() { jq --raw-output --compact-output ".packages[] | $1" <<<"$metadata"; }
version=$(query 'select(.name == "noex") | .version')
features=$(query 'select(.name == "noex") | .features | keys')
mapfile -t crates < <(query 'select(.publish != []) | .name')

cargo package --quiet --no-verify --allow-dirty --target-dir "$work" "${crates[@]/#/--package=}"
mkdir -p "$work/hello/src"
for crate in "${crates[@]}"; do
    archive=$work/package/$crate-$version.crate
    (($(wc -c <"$archive") <= 10000000)) || fail "$crate is over the registry's limit of 10 MB"
    # With the fixed times of an archive, cargo would take an earlier build as current.
    tar --extract --touch --file "$archive" --directory "$work"
done

# In one workspace, the two programs share the build of their dependencies.
mv "$work/noex-cli-$version" "$work/hello/cli"
block rust,no_run >"$work/hello/src/main.rs"
{
    printf '[workspace]\nmembers = ["cli"]\n[package]\nname = "hello"\nedition = "2024"\n'
    block toml | sed "s|^noex = .*|noex = { version = \"=$version\", features = $features }|"
    echo '[patch.crates-io]'
    for crate in "${crates[@]}"; do
        [[ $crate == noex-cli ]] || echo "$crate.path = \"../$crate-$version\""
    done
} >"$work/hello/Cargo.toml"
cd "$work/hello"
cargo build --quiet --workspace

built=$CARGO_TARGET_DIR/debug
[[ $("$built/noex" --version) == "noex $version" ]] || fail 'the program noex has another version'

NOEX_PORT=0 "$built/hello" 2>../counter.log &
counter=$!
SECONDS=0
until grep -qs '@127.0.0.1:[1-9]' ../counter.log; do
    ((SECONDS < 60)) || fail 'the first node does not start'
    sleep 0.1
done
seed=$(grep -om 1 '127.0.0.1:[1-9][0-9]*' ../counter.log | head -n 1)
add() { NOEX_PORT=0 NOEX_SEEDS=$seed timeout 60 "$built/hello" "$1" 2>>../caller.log; }
[[ $(add 2) == 42 ]] || fail 'the first call must print 42'
! add 255 || fail 'the second call must fail'
[[ $(add 1) == 41 ]] || fail 'the counter must restart'
kill "$counter"
wait "$counter" || fail 'the program has failed'
