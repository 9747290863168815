# shellcheck shell=bash
# Builds the programs of `benches/run`, and copies them to the folder `bins`.

# shellcheck source-path=SCRIPTDIR source=service/servers.sh
. service/servers.sh

# Takes a profile of cargo, and sets `bins`.
prepare_build() {
    local target=${CARGO_TARGET_DIR:-target}
    cargo_profile=$1 cargo_output=$target/$1 bins=$target/bins
    [ "$1" != dev ] || cargo_output=$target/debug
    mkdir -p "$bins"
}

# Takes a suite.
build_tools() {
    build_rust harness table
    if [ "$1" = remote ]; then
        build_rust harness pacer
        build_rust delayed-link delayed-link
    elif [ "$1" = chat ]; then
        build_rust fanout chat
    fi
}

# Takes a peer and a suite, and prints what to install. Fails if the peer has everything.
advice_to_install() {
    if [[ $1 = erlang-peer* ]] && ! has_erlang; then
        echo "install Erlang/OTP 25 or later, and openssl (Debian: erlang-ssl openssl)"
    elif [[ $2 = disk || $2 = pooler ]] && ! { hash cc ss && postgres_programs; } &>/dev/null; then
        echo "install PostgreSQL, a C compiler and ss (Debian: postgresql gcc iproute2)"
    elif [[ $1 = service:pooled || $1 = service:prepared ]] && ! pgbouncer_program >/dev/null; then
        echo "install PgBouncer 1.21 or later (Debian 12: run scripts/pgbouncer.sh)"
    elif [ "$2" = service ] && ! hash wrk curl ss 2>/dev/null; then
        echo "install wrk, curl and ss (Debian: wrk curl iproute2)"
    elif [[ $1 = *:postgres || $1 = service:sql ]] && ! postgres_programs >/dev/null; then
        echo "install PostgreSQL (Debian: postgresql)"
    elif [ "$1" = restate-peer ] && ! has_restate; then
        echo "put Node 22 or later in PATH, and run npm install --ignore-scripts in benches/$1"
    elif [ "$1" = restate-peer ] && ! "${with_only_loopback[@]}" true; then
        echo "it needs a network namespace: run as root, or allow user namespaces"
    else
        return 1
    fi
}

# Takes a package, the suffix of its program, and the list of all selected peers.
build_peer() {
    if [ "$1" = restate-peer ]; then
        return
    elif [ "$1" = erlang-peer ]; then
        build_erlang "$2"
    elif [ "$2" = -remote ] && grep -q '^remote = ' "$1/Cargo.toml"; then
        build_rust "$1" "$1$2" remote
    elif [ "$1$2" = floor-latency ]; then
        build_rust "$1" "$1$2" remote
    elif [[ $2 = -cores || $1$2 = noex-peer-latency ]]; then
        build_rust "$1" "$1$2" noex/entities
    elif [ "$2" = -simulated ]; then
        build_rust "$1" "$1$2" simulated
    elif [[ $1 = children && $3 = *children:postgres* ]]; then
        build_rust "$1" "$1" postgres
    else
        build_rust "$1" "$1$2"
    fi
}

# Takes a package, its program, and optionally features.
build_rust() {
    # One package at a time: otherwise the features of one can be enabled for another.
    cargo build --profile "$cargo_profile" --quiet -p "$1" --bin "$2" --features "${3-}"
    cp "$cargo_output/$2" "$bins/"
}

# The program `noex` belongs to the workspace in the root, and is built with its profile.
build_cli() {
    local target=${cargo_output%/*}/cli
    cargo build --profile "$cargo_profile" --quiet --manifest-path ../Cargo.toml -p noex-cli \
        --target-dir "$target"
    cp "$target/${cargo_output##*/}/noex" "$bins/"
}

has_erlang() {
    local release
    hash openssl 2>/dev/null &&
        erl -noinput -eval 'halt(case code:which(ssl) of non_existing -> 1; _ -> 0 end).' 2>/dev/null &&
        release=$(erl -noinput -eval 'io:put_chars(erlang:system_info(otp_release)), halt().') &&
        [ "$release" -ge 25 ]
}

# Takes the suffix of the program.
build_erlang() {
    mkdir -p "$bins/ebin"
    erlc -o "$bins/ebin" erlang-peer/*.erl
    cp erlang-peer/main.escript "$bins/erlang-peer$1"
    create_certificates "$bins/tls"
}

# Takes a folder. Both nodes of Erlang use the same certificate.
create_certificates() {
    local create=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1)
    mkdir -p "$1"
    "${create[@]}" -subj /CN=authority -keyout "$1/ca.key" -out "$1/ca.pem"
    "${create[@]}" -subj /CN=node -keyout "$1/node.key" -out "$1/node.pem" \
        -CA "$1/ca.pem" -CAkey "$1/ca.key" -addext basicConstraints=CA:FALSE \
        -addext subjectAltName=DNS:127.0.0.1,IP:127.0.0.1
}
