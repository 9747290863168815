#!/usr/bin/env bash
# Uses `noex new` as a new user does: creates a project, runs it, kills it during a payment, extends it
# as its README says, and runs its tests.
#
# usage: scripts/starter.sh NOEX
#
# NOEX is the built program `noex`. It needs curl. With the CARGO_TARGET_DIR of tutorial.sh, it reuses
# the dependencies that have the same features in both projects.
set -euo pipefail
noex=$(realpath "${1?usage: scripts/starter.sh NOEX}")
cd "$(dirname "${BASH_SOURCE[0]}")/.."

guide=$PWD/docs/guide
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
unset "${!NOEX_@}"
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR-$work/target} CARGO_PROFILE_DEV_DEBUG=false
"$noex" new "$work/tea-room" --path .
cp Cargo.lock "$work/tea-room"
cd "$work/tea-room"

fail() {
    echo "starter: $*" >&2
    tail -n 40 ./*.out ./*.log >&2 || true
    exit 1
}

eventually() {
    local deadline=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < deadline)) || fail "timed out: $*"
        sleep 0.1
    done
}

has() { grep -qs -- "$2" "$1"; }
request() { curl --silent --max-time 60 --write-out ' %{http_code}' "$url$1" "${@:2}"; }

# `answers TEXT PATH [OPTION…]`. The status follows the body.
answers() {
    local answer
    answer=$(request "${@:2}") || fail "no answer: ${*:2}"
    [[ $answer == *"$1"* ]] || fail "${*:2}: expected $1, but got $answer"
}

# Prints the Nth block of Rust in the project's README.
block() {
    awk -v wanted="$1" '$0 == "```" { inside = 0 } inside; $0 == "```rust" { inside = ++seen == wanted }' README.md
}

build() {
    cargo build "$@" 2>&1 | tee build.log
    ! has build.log '^warning' || fail 'the build has warnings'
}

# Prints the crates of a build, with their features.
crates() { cargo tree --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)$//' | sort -u; }

# Builds and starts the project, follows its events, and sets `server` and `url`.
serve() {
    rm -f ./*.out
    build --features noex/testing
    HTTP_ADDR=127.0.0.1:0 NOEX_HTTP=127.0.0.1:0 NOEX_PORT=0 cargo dev --quiet >server.out 2>server.log &
    server=$!
    eventually has server.out '^listening on '
    url=$(sed 's/^listening on //' server.out)
    curl --silent --no-buffer --include "$url/events" >events.out &
    eventually has events.out '"name":"tea"'
}

order=(/products/tea/orders --json '{"count": 2}' --header 'Idempotency-Key: first')
restock=(/products/coffee/stock --json '{"count": 1}' --header 'Idempotency-Key: delivery')

has Cargo.toml '{ path = "\.\.' || fail 'a relative --path must stay relative'
grep -o '[a-z-]\+\.md' AGENTS.md | while read -r page; do
    [[ -e $guide/$page ]] || fail "AGENTS.md names $page, which the guide lacks"
done
cargo fmt --check
build
crates --edges no-dev >plain.txt
testing='^noex .*[ ,]testing'
! has plain.txt "$testing" || fail 'a plain build must lack the feature testing'
crates --edges no-dev --features noex/testing >dev.txt
has dev.txt "$testing" || fail "can't read the features in the output of cargo tree"
crates | diff dev.txt - || fail 'the tests must share the build of cargo dev'
serve
has events.out '^x-accel-buffering: no' || fail 'nginx would buffer the events'
answers '<title>tea-room<' /
answers ' 200' /readyz
answers ' 404' /metrics
answers 'no such product 404' /products/taa
answers '10 left 422' /products/tea/orders --json '{"count": 4294967295}'
answers ' 422' /products/tea/orders --json '{"count": 0}'
answers ' 200' /products/honey/stock --json '{"count": 5}'
eventually has events.out '"honey".*"stock":15'
answers ' 200' "${restock[@]}"
answers ' 200' "${restock[@]}"
answers '"stock":11,' /products/coffee
answers '1 202' "${order[@]}"
kill -9 "$server"
wait "$server" 2>/dev/null || true

block 1 | sed -i '/^pub struct Product {/r /dev/stdin' src/product.rs
{ block 2 && block 4; } | sed -i '/^impl Product {/r /dev/stdin' src/product.rs
block 3 >>tests/orders.rs
serve
eventually has events.out '"tea".*"Paid"'
answers '1 202' "${order[@]}"
answers 'other arguments 422' /products/tea/orders --json '{"count": 3}' --header 'Idempotency-Key: first'
answers '"likes":0,"stock":8,' /products/tea
answers '1 202' /products/honey/orders --json '{"count": 1}' --header 'Idempotency-Key;'
kill "$server"
wait "$server" || fail 'the program has failed'
! has server.log 'slow handler' || fail 'a stop must wait for a payment without a warning'
"$noex" store log file:tea-room.redb product tea >orders.out
[[ $(grep -c Paid orders.out) == 1 ]] || fail 'the log must have the order once'

cargo test >test.log 2>&1 || fail 'a test fails'
has test.log 'a_like_is_counted ... ok' || fail 'the new test has not run'
has test.log 'a_hot_product_.* ... ok' || fail 'the test of the hot product has not run'
! has test.log '^warning' || fail 'the tests have warnings'

mistake='format!("{id}/{}", job.attempt())'
has README.md "$mistake" || fail 'the README has another mistake'
sed -i "s|id.to_string()|$mistake|" src/product.rs
! cargo test --test orders >test.log 2>&1 || fail 'the test must find the mistake'
has test.log '<- the fault' || fail 'the test must show the fault'
