#!/usr/bin/env bash
# Builds noex for other systems, and runs it on this Linux machine. Needs Debian on x86-64, root and
# micromamba, and installs the other programs. Nodes run in a network that only has loopback.
#
# usage: scripts/cross.sh [--build] [PART…]
#
#   windows    under Wine: README's two commands, the example `supervision_tree`, and `noex new`
#   musl       the example `cluster`, and the tests of discovery, which use musl's resolver
#   arm        under QEMU: the example `cluster`
#   speed      local and remote calls with musl and with glibc; only runs if it is named
#   --build    only installs and builds
#
# In the first three parts, a node of the other system also forms a cluster with a node of this one,
# and each opens the file of the other. The tests that drive them share the build of
# `cargo test --workspace`. Everything else stays in target/cross.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=scripts/cross_tools.sh
source scripts/cross_tools.sh

built=$PWD/target/cross/built
speed=$PWD/target/cross/speed
auctions=(--example auction --example durable_auction)
# With these packages, the tests share the build of the examples.
packages=(--no-default-features --package={noex,noex-example-traces,noex-tests})
crate_tests=(--package=noex-{core,gen-server,registry,supervisor,cluster} --test it --test cluster)
unset "${!NOEX_@}"
export RUST_BACKTRACE=0

main() {
    local mode='' parts part
    [[ ${1-} != --build && ${1-} != --in-namespace ]] || { mode=$1 && shift; }
    parts=("$@")
    ((${#parts[@]} > 0)) || parts=(windows musl arm)
    for part in "${parts[@]}"; do
        declare -F "run_$part" >/dev/null ||
            fail 'usage: scripts/cross.sh [--build] [windows] [musl] [arm] [speed]'
    done

    if [[ $mode == --in-namespace ]]; then
        ip link set lo up
        export CARGO_NET_OFFLINE=true
        for part in "${parts[@]}"; do
            "run_$part"
        done
        echo "== passed: ${parts[*]}"
        return
    fi

    cargo fetch --quiet
    for part in "${parts[@]}"; do
        echo "== building for $part"
        "build_$part"
    done
    [[ $mode == --build ]] || exec unshare --net scripts/cross.sh --in-namespace "${parts[@]}"
}

fail() {
    echo "$*" >&2
    exit 1
}

# `cross TARGET SUBCOMMAND OPTION…` runs cargo for another system.
cross() {
    local options=()
    # Under QEMU, three unoptimized nodes need more than two cores, so their handovers time out.
    [[ $1 != "$arm" ]] || options=(--config profile.dev.opt-level=1)
    CARGO_TARGET_DIR=$built CARGO_INCREMENTAL=0 \
        cargo --quiet "${options[@]}" "$2" --target "$1" "${@:3}"
}

build_windows() {
    prepare "$windows"
    cross "$windows" build --example cluster --example supervision_tree
    cross "$windows" short-test --no-run
    cross "$windows" test "${packages[@]}" "${crate_tests[@]}" --no-run
    cross "$windows" build --package noex-cli
}

run_windows() {
    # The server of Wine opens all sockets, so it must belong to this namespace.
    trap 'wineserver --kill || true' EXIT
    start_wine

    echo '== Windows: the examples'
    cross "$windows" run --example cluster </dev/null
    cross "$windows" run --example supervision_tree
    echo '== Windows: the short tests'
    cross "$windows" short-test
    echo '== Windows: processes, servers, names, supervisors and membership'
    cross "$windows" test "${packages[@]}" "${crate_tests[@]}"
    echo '== Windows: ports'
    cross "$windows" test "${packages[@]}" --test systems -- --ignored --skip two_systems
    echo '== Windows: noex new'
    check_new_project
    TEST_EMULATOR=wine run_with_linux "$windows" .exe
}

# The paths of the project must also work for cargo on Linux, as they do in a Docker image.
check_new_project() {
    local project=target/cross/shop
    rm -rf "$project"
    wine "$built/$windows/debug/noex.exe" new "${project//\//\\}" --path .
    grep -F '{ path = "../../..",' "$project/Cargo.toml"
    cp Cargo.lock "$project"
    CARGO_PROFILE_DEV_DEBUG=false cross "$windows" build --manifest-path "$project/Cargo.toml"
    rm -r "$project"
}

build_musl() {
    prepare "$musl"
    cross "$musl" build "${packages[@]}" --example cluster "${auctions[@]}" --example test_node
}

run_musl() {
    echo '== musl: the example'
    "$built/$musl/debug/examples/cluster" </dev/null
    echo '== musl: discovery'
    local filter
    for filter in membership::resolving:: network::advertising::; do
        TEST_EXAMPLES=$built/$musl/debug/examples scripts/require_tests.sh \
            cargo test --quiet --workspace --test real -- --include-ignored "$filter"
    done
    run_with_linux "$musl"
}

build_arm() {
    prepare "$arm"
    cross "$arm" build --example cluster "${auctions[@]}"
}

run_arm() {
    echo '== Arm: the example'
    TEST_EMULATOR=qemu-aarch64 cross "$arm" run --example cluster </dev/null
    TEST_EMULATOR=qemu-aarch64 run_with_linux "$arm"
}

# Builds a copy of noex's benchmark three times, because only the copy gets another allocator.
build_speed() {
    prepare "$musl"
    mkdir -p "$speed"
    cp -a benches/{noex-peer,harness,savina,Cargo.lock} "$speed"
    printf '[workspace]\nresolver = "2"\nmembers = ["noex-peer"]\n' >"$speed/Cargo.toml"
    sed -i "s|\"../..\"|\"$PWD\"|; /^\[dependencies\]/a mimalloc = { version = \"0.1\", optional = true }" \
        "$speed/noex-peer/Cargo.toml"
    sed -i "s|\"../../../examples|\"$PWD/examples|" "$speed/noex-peer/src/lib.rs"
    cat >>"$speed/noex-peer/src/lib.rs" <<'END'
#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
END
    # mimalloc needs `__popcountdi2`, which our standard library lacks, unlike that of rustup.
    echo 'fn main() { println!("cargo::rustc-link-arg=-lgcc"); }' >"$speed/noex-peer/build.rs"
    build_peer glibc x86_64-unknown-linux-gnu
    build_peer musl "$musl"
    build_peer musl+mimalloc "$musl" --features mimalloc
}

# `build_peer NAME TARGET OPTION…`
build_peer() {
    cross "$2" build --release --manifest-path "$speed/noex-peer/Cargo.toml" \
        --bin noex-peer --bin noex-peer-remote "${@:3}"
    mkdir -p "$speed/$1"
    cp "$built/$2"/release/noex-peer{,-remote} "$speed/$1"
}

# Prints the medians of five rounds. benches/run explains the figures.
run_speed() {
    local run name
    for _ in {1..5}; do
        for run in noex-peer:{L1,L2} noex-peer-remote:{R1,R2.256}; do
            for name in glibc musl musl+mimalloc; do
                "$speed/$name/${run%:*}" --rt mt2 --only "${run#*:}" --scale 0.5 </dev/null |
                    awk -F '\t' -v name="$name" '{ print $3, name, $4, $5 }'
            done
        done
    done | sort -k 1,2 -k 3,3g | awk 'NR % 5 == 3'
}

# Takes a target, and the suffix of its programs.
run_with_linux() {
    echo "== $1: together with a node of this system"
    cargo build --quiet --workspace "${auctions[@]}" --test systems
    OTHER_EXAMPLES="$built/$1/debug/examples/*${2-}" scripts/require_tests.sh \
        cargo test --quiet --workspace --test systems -- --ignored two_systems
}

main "$@"
