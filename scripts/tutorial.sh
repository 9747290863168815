#!/usr/bin/env bash
# Follows the tutorial as a new user does: builds the program of each chapter in a new project, with
# the dependencies that the tutorial names, runs it, and compares its output with the chapter.
# The programs of README.md run in the same project, and the versions of the gateway are built in it.
#
# usage: scripts/tutorial.sh [--dependencies]
#
# It needs curl, git and the programs of PostgreSQL. CARGO_TARGET_DIR keeps the build for the next run.
# With `--dependencies`, the script only builds noex and the other dependencies for that run.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
guide=$PWD/docs/guide

work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$work"' EXIT
unset "${!NOEX_@}"
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR-$work/target} CARGO_PROFILE_DEV_DEBUG=false
export HTTP_ADDR=127.0.0.1:0
shop=$CARGO_TARGET_DIR/debug/shop
cargo new --quiet --vcs none "$work/shop"
cp Cargo.lock "$work/shop"
package=$(grep -v '^\[dependencies\]' "$work/shop/Cargo.toml")
repository=$PWD
cd "$work/shop"

# If the chapters name a published version, the working tree replaces it.
if grep -q '^noex = { version' "$guide/first-server.md"; then
    mkdir .cargo
    echo "patch.crates-io.noex.path = '$repository'" >.cargo/config.toml
fi

fail() {
    echo "tutorial: $chapter: $*" >&2
    tail -n 30 ./*.out ./*.log >&2 || true
    exit 1
}

# `block LANGUAGE [N]` prints the Nth code block of the chapter in this language, or the last one.
block() {
    awk -v start='```'"$1" -v wanted="${2-0}" '
        $0 == "```" { inside = 0 }
        inside { text = text $0 "\n" }
        $0 == start && (!wanted || ++seen == wanted) { inside = 1; text = "" }
        END { printf "%s", text }' "$guide/$chapter"
}

build() {
    printf '%4ss  %s\n' "$SECONDS" "$chapter"
    rm -f ./*.out ./*.log
    cargo build --quiet 2>build.log || fail 'the program does not build'
    [[ ! -s build.log ]] || fail 'the build has warnings'
}

change_dependencies() {
    local toml
    toml=$(block toml | sed "s|\"../noex\"|\"$repository\"|; s|/home/you/shop|$PWD|")
    case $toml in
        '[dependencies]'*) printf '%s\n%s\n' "$package" "$toml" >Cargo.toml ;;
        '[dev-dependencies'*) printf '%s\n' "$toml" >>Cargo.toml ;;
    esac
}

# `begin CHAPTER [FILE]` changes the project as the chapter says, and builds it.
begin() {
    chapter=$1
    change_dependencies
    block rust,no_run >"${2-src/main.rs}"
    build
}

# `apply_diff N [FILE]` changes the file, or the library, as the Nth `diff` block of the chapter says.
# An empty line ends a hunk.
apply_diff() {
    local file=${2-src/lib.rs} code line old='' new=''
    code=$(<"$file")$'\n'
    while IFS= read -r line; do
        [[ $line != [-\ ]* ]] || old+=${line:1}$'\n'
        [[ $line != [+\ ]* ]] || new+=${line:1}$'\n'
        [[ -z $line ]] || continue
        [[ $code == *"$old"* ]] || fail "$file lacks $old"
        code=${code%%"$old"*}$new${code#*"$old"}
        old='' new=''
    done < <(block diff "$1" && echo)
    printf %s "$code" >"$file"
}

prints_its_output() {
    timeout 60 "$shop" >shop.out 2>shop.log || fail 'the program has failed'
    diff <(block text) shop.out || fail 'the output differs'
}

eventually() {
    local deadline=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < deadline)) || fail "timed out: $*"
        sleep 0.1
    done
}

has() { grep -qs -- "$2" "$1"; }
answers() { [[ $(curl --silent "$addr$1") == "$2" ]]; }
status() { curl --silent --max-time 10 --output /dev/null --write-out '%{http_code}' "$addr$1" "${@:2}"; }

refuses_unknown_keys() {
    [[ $(status /orders/9 -X PUT --json '{"product": "taa", "count": 1}') == 404 &&
        $(status /stock/taa) == 404 && $(status /orders/9) == 404 ]] || fail 'an unknown key is accepted'
}

# Starts a web server, and sets `server` and `addr`.
serve() {
    "$shop" >shop.out 2>shop.log &
    server=$!
    eventually has shop.out '^listening on '
    addr=$(sed 's/^listening on //' shop.out)
}

start_postgres() {
    local programs as_user=()
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
    mkdir "$work/postgres"
    if ((EUID == 0)); then
        chmod 711 "$work"
        chown nobody "$work/postgres"
        as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
    fi
    as_user+=(env --chdir "$work/postgres" "PATH=$programs:$PATH")
    "${as_user[@]}" initdb --pgdata data --username shop --auth trust --encoding UTF8 --no-sync \
        >postgres.log 2>&1 || fail 'initdb has failed'
    "${as_user[@]}" postgres -D data -h '' -k "$work/postgres" >>postgres.log 2>&1 &
    eventually "${as_user[@]}" pg_isready --quiet --host "$work/postgres" --username shop
}

if [[ ${1-} == --dependencies ]]; then
    for chapter in first-server.md in-a-web-server.md testing.md; do
        change_dependencies
        cargo test --quiet --no-run
    done
    exit
fi

begin first-server.md
prints_its_output

# README.md has the dependencies of the first chapter, so noex is not built again for it.
chapter=../../README.md
while read -r dependency; do
    grep -qF -- "$dependency" "$guide/$chapter" || fail "it lacks $dependency"
done < <(chapter=first-server.md block toml)

block rust,no_run 1 >src/main.rs
build
NOEX_PORT=0 "$shop" 2>counter.log &
server=$!
eventually has counter.log '@127.0.0.1:[1-9]'
seed=$(grep -om 1 '127.0.0.1:[1-9][0-9]*' counter.log | head -n 1)
add() { NOEX_SEEDS=$seed timeout 60 "$shop" "$1" 2>>caller.log; }
[[ $(add 2) == 42 ]] || fail 'the first call must print 42'
! add 255 || fail 'the second call must fail'
[[ $(add 1) == 41 ]] || fail 'the counter must restart'
kill "$server"
wait "$server" || fail 'the program has failed'

# The tree across nodes replaces the last function of the first program.
sed -i '/^fn counters/,$d' src/main.rs
block rust,ignore 1 >>src/main.rs
build
tree=() seed=''
for node in 0 1 2; do
    env NOEX_PORT=0 ${seed:+"NOEX_SEEDS=$seed"} "$shop" >"tree$node.out" 2>"tree$node.log" &
    tree+=($!)
    eventually has "tree$node.out" '^starting '
    eventually has "tree$node.log" '@127.0.0.1:[1-9]'
    seed+=${seed:+,}$(grep -om 1 '@127.0.0.1:[1-9][0-9]*' "tree$node.log" | sed -n '1s/@//p')
done
[[ $(add 2) == 42 ]] || fail 'the call to the tree must print 42'
kill -9 "${tree[@]:0:2}"
wait "${tree[@]:0:2}" 2>/dev/null || true
for id in tea coffee cocoa; do eventually has tree2.out "^starting $id"; done
add 1 >/dev/null || fail 'the last node must answer'
kill "${tree[2]}"
wait "${tree[2]}" || fail 'the program has failed'

block rust,no_run 2 >src/main.rs
build
for output in $'charging 4900 cents\npaid' paid; do
    NOEX_STORE=file:shop.redb timeout 60 "$shop" >shop.out 2>shop.log || fail 'the program has failed'
    [[ $(<shop.out) == "$output" ]] || fail 'the output differs'
done

begin entities.md
prints_its_output

begin state-that-survives.md
NOEX_STORE=file:stock.redb "$shop" >shop.out 2>shop.log || fail 'the first run has failed'
NOEX_STORE=file:stock.redb prints_its_output

begin exactly-once.md
NOEX_STORE=file:stock.redb "$shop" >killed.out 2>killed.log &
eventually has killed.out Some
kill -9 $!
wait $! 2>/dev/null || true
NOEX_STORE=file:stock.redb prints_its_output

begin jobs.md
NOEX_STORE=file:orders.redb prints_its_output

begin in-a-web-server.md
NOEX_STORE=file:web.redb serve
curl --silent --no-buffer "$addr/stock/tea" >viewer.out &
eventually has viewer.out 'data: 10'
for _ in 1 2; do
    curl --silent --fail -X PUT "$addr/orders/1" --json '{"product": "tea", "count": 2}' ||
        fail 'the order is refused'
done
eventually answers /orders/1 "$(block text)"
eventually has viewer.out 'data: 8'
refuses_unknown_keys
kill "$server"
wait "$server" || fail 'the program has failed'
! has viewer.out 'data: 6' || fail 'a repeated order reserves again'

# The last step leads to the example, which has a test of its own.
chapter=from-one-process.md
printf '%s\n' 'anyhow = "1"' 'serde_json = "1"' | sed -i '/^\[dependencies\]/r /dev/stdin' Cargo.toml
cp "$repository/examples/gateway/exchange.rs" src
cp "$repository/examples/gateway/one_process.rs" src/main.rs
for step in 1 2 3; do
    build
    apply_diff "$step" src/main.rs
done
diff src/main.rs "$repository/examples/gateway/main.rs" || fail 'the steps lead to another program'
rm src/exchange.rs
chapter=in-a-web-server.md change_dependencies

begin cluster.md
start_postgres
declare -A nodes
for name in a b c; do
    NOEX_NAME=$name NOEX_STORE="postgres:///postgres?user=shop&host=$work/postgres" \
        "$shop" >"$name.out" 2>"$name.log" &
    nodes[$name]=$!
    eventually has "$name.out" 'in stock on'
done
# The node that has the product stops, and the next one that has it is killed.
for signal in TERM KILL; do
    host=$(sort -n ./?.out | tail -n 1 | sed 's/.* on \(.\)@.*/\1/')
    kill -s "$signal" "${nodes[$host]}"
    wait "${nodes[$host]}" 2>/dev/null || [[ $signal == KILL ]] || fail "$host has failed"
    unset "nodes[$host]"
    others=$(printf %s "${!nodes[@]}")
    for name in "${!nodes[@]}"; do
        eventually has "$name.out" "on [$others]@"
    done
done
[[ -z $(cut -d ' ' -f 1 ./?.out | sort | uniq --repeated) ]] || fail 'a change is lost'
kill "${nodes[@]}"
wait "${nodes[@]}" || fail 'the last node has failed'

mkdir tests
begin testing.md tests/shop.rs
cargo test --quiet --test shop >test.log 2>&1 || fail 'a test fails'
sed -i 's/\.id(&id)//' tests/shop.rs
! cargo test --quiet --test shop >test.log 2>&1 || fail 'the test must find the mistake'
expected=$(block text)
[[ -n $expected ]] || fail 'the chapter shows no output'
[[ $(<test.log) == *"$expected"* ]] || fail 'the output differs'

begin in-production.md
NOEX_STORE=file:web.redb serve
eventually answers /readyz running
paid=$(chapter=in-a-web-server.md block text)
answers /orders/1 "$paid" || fail 'the order of the earlier chapter is lost'
[[ $(status /orders/2 -X PUT --json '{"product": "tea", "count": 1}') == 202 ]] || fail 'the order is refused'
eventually answers /orders/2 "$paid"
refuses_unknown_keys
kill "$server"
eventually answers /readyz stopping
answers /orders/1 "$paid" || fail 'a node that stops must still answer'
wait "$server" || fail 'the program has failed'

chapter=next-version.md
printf '%4ss  %s\n' "$SECONDS" "$chapter"
rm -f ./*.out ./*.log
# Neither the user's settings nor the repository of a calling hook may apply.
unset "${!GIT_@}"
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=you,EMAIL=you@example.com}
bash -ec "$(block sh)" >git.log 2>&1 || fail 'the commands fail'
change_dependencies
block rust,ignore >tests/versions.rs
apply_diff 1
git commit --quiet --all --message 'Change the checkout'
! cargo test --quiet --test versions live >test.log 2>&1 || fail 'the test must find the mistake'
# Several faults show this mistake, so the story may be another one.
expected=$(block text | grep -E '^ *(left:|right:|- )') || fail 'the chapter shows no output'
while read -r line; do
    grep -qF -- "$line" test.log || fail "the output lacks $line"
done <<<"$expected"
apply_diff 2
NOEX_EXPLORE_RUNS=6 cargo test --quiet --test versions >test.log 2>&1 || fail 'a test fails'
! has test.log '^warning' || fail 'the test has warnings'
