#!/usr/bin/env bash
# Runs the dashboard with a small shop under load. Needs Linux and curl.
#
#   demo           three nodes; prints the address, and causes an incident after a minute
#   screenshots    the same, and writes its pictures in docs/images/; needs chromium and node
#   outage         the example `orders`, whose provider is down twice; writes two more pictures
#   cost           the CPU time of the observer of the serving node, without and with a client
#   cost-million   the same on one node with a million entities
#
# PROGRAM is a build of the example `test_node`. PORT is the first of six free ports.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

port=${PORT:-9464}
page=http://localhost:$port
work=$(mktemp -d)
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
signed=(--header "Noex-Token: $token")
pids=()
trap 'kill -9 "${pids[@]}" 2>/dev/null; rm -rf "$work"' EXIT

# start COUNT
start() {
    [[ -v PROGRAM ]] || cargo build --release --package noex-tests --example test_node
    # A node runs for as long as its input is open.
    mkfifo "$work/input"
    for node in $(seq "$1"); do
        touch "$work/$node.out"
        # A file serves one node, and an empty variable counts as unset.
        local store=
        ((node != 1)) || store=${STORE:-}
        NOEX_STORE=$store NOEX_NAME=shop-$node NOEX_LISTEN=127.0.0.1 NOEX_PORT=$((port + 2 + node)) \
            NOEX_SEEDS=127.0.0.1:$((port + 3)) NOEX_SECRET=$token NOEX_JOIN_TIMEOUT=1s \
            NOEX_HTTP=$((port + node - 1)) NOEX_HTTP_TOKEN=$token TEST_CUSTOMERS=3000 \
            TEST_HOSTS=$1 TEST_PROGRAM=observed RUST_LOG=error \
            "${PROGRAM:-target/release/examples/test_node}" <>"$work/input" >"$work/$node.out" &
        pids[node]=$!
        disown
        until [[ $(wc -l <"$work/$node.out") == 2 ]]; do
            kill -0 "${pids[node]}"
            sleep 0.1
        done
    done
}

# cause NODE ACTION, with an action of tests/programs/observed_shop.rs
cause() {
    curl -sSf -o /dev/null "http://127.0.0.1:$(tail -1 "$work/$1.out")/shop-$1/$2"
}

incident() {
    cause 1 crash-mailer
    sleep 10
    kill -9 "${pids[3]}"
    unset 'pids[3]'
    sleep 20
    cause 2 slow-payments
    for _ in 1 2 3; do
        sleep 8
        cause 2 crash-mailer
    done
}

# shoot NAME WIDTH,HEIGHT light|dark ROUTE
shoot() {
    NOEX_HTTP_TOKEN=$token node scripts/screenshot.cjs "docs/images/$1.png" "$2" "$3" "$page/#/$4"
}

screenshots() {
    local orders
    orders=$(curl -sSf "${signed[@]}" "$page/api/moment" | grep -oPm1 '"process":"<\K[^>]+')
    shoot overview 1440,900 light overview
    shoot process 1440,900 dark "tree?pid=$orders"
    # Only now, so that the map of the overview shows the carts.
    cause 1 invoices
    shoot store 1440,600 light store
}

# Places an order each second, in the background.
place_orders() {
    local number=1200
    while sleep 1; do
        number=$((number + 1))
        curl -sS -o /dev/null -X PUT "$HTTP_ADDR/orders/$number" -H 'content-type: application/json' \
            -d '{"product": "tea-'$((number / 50))'", "count": 1, "card": "good", "email": "ann@example.com"}'
    done
}

# provide ORDER: runs the provider until this order is paid.
provide() {
    target/debug/examples/orders_provider >/dev/null &
    pids+=($!)
    disown
    until [[ $(curl -s "$HTTP_ADDR/orders/$1") == '"paid"' ]]; do sleep 1; done
    kill "${pids[-1]}"
}

outage() {
    cargo build --workspace --example orders --example orders_provider
    export HTTP_ADDR=127.0.0.1:$((port + 1)) PROVIDER_ADDR=127.0.0.1:$((port + 2))
    NOEX_STORE=file:$work/orders.redb NOEX_NAME=shop NOEX_PORT=$((port + 3)) NOEX_HTTP=$port \
        NOEX_HTTP_TOKEN=$token RUST_LOG=error target/debug/examples/orders >/dev/null &
    pids+=($!)
    place_orders &
    pids+=($!)
    disown -a
    provide 1225
    sleep 80
    provide 1234
    shoot entity 1440,500 dark 'entity?find=1234'
    sleep 40
    shoot jobs 1440,1000 light jobs
}

# Prints the nanoseconds that the first node has run: the threads of its observer, and all.
cpu_time() {
    for thread in /proc/"${pids[1]}"/task/*; do
        paste "$thread/schedstat" "$thread/comm"
    done | awk '/noex-observer/ { own += $1 } { all += $1 } END { printf "%.0f %.0f", own, all }'
}

# measure SECONDS [VIEW]: makes the requests that a page with this view makes.
measure() {
    local before began=$EPOCHREALTIME end=$((SECONDS + $1))
    local timeline="$page/api/timeline?from=0&to=9999999999999"
    before=$(cpu_time)
    [[ -v 2 ]] || sleep "$1"
    while ((SECONDS < end)); do
        curl -sSfN "${signed[@]}" "$page/api/live?view=$2" | grep --line-buffered -o '^data' |
            while read -r; do curl -sSf "${signed[@]}" "$timeline" "$timeline" >/dev/null; done
    done
    echo "${2:-unwatched} $before $(cpu_time) $began $EPOCHREALTIME" | awk '{
        percent = ($7 - $6) * 1e7
        printf "%-10s observer %.2f %%, whole node %.2f %% of a core\n",
            $1, ($4 - $2) / percent, ($5 - $3) / percent
    }'
}

case ${1:-} in
demo)
    start 3
    echo "Open $page, and sign in with $token. Ctrl-C ends the nodes."
    sleep 60
    incident
    sleep infinity
    ;;
screenshots)
    STORE=file:$work/shop.redb start 3
    # The first moves of the slots are over after two minutes.
    sleep 90
    incident
    screenshots
    ;;
outage)
    outage
    ;;
cost)
    start 3
    sleep 10
    measure 22
    measure 17 overview
    measure 17 processes
    ;;
cost-million)
    start 1
    cause 1 million
    sleep 20
    measure 41
    measure 41 processes
    ;;
*)
    echo "usage: $0 demo | screenshots | outage | cost | cost-million" >&2
    exit 2
    ;;
esac
