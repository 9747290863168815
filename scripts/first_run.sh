#!/usr/bin/env bash
# Follows README.md as a new user does: runs its first command, checks the pages of the cluster, and
# runs its short test command. They run in a copy of the repository, with an empty build folder, and
# with only Rust, a C compiler and a shell in PATH. The script prints the processor times of the two
# commands; the second should be at most 1.3 times the first. tutorial.sh runs README's programs.
#
# usage: scripts/first_run.sh [FOLDER]
#
# At the end, the build folder replaces FOLDER, so that other builds can use its dependencies.
set -euo pipefail
keep=${1:+$(realpath -m "$1")}
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; rm -rf "$work"' EXIT
mkdir "$work/noex" "$work/bin" "$work/tmp"
tar --create --exclude=target --exclude=.git . | tar --extract --directory "$work/noex"
mapfile -t tools < <(command -v cc ar as ld bash dirname)
ln -s "$(rustc --print sysroot)"/bin/{cargo,rustc,rustdoc} "${tools[@]}" "$work/bin"
unset CARGO_TARGET_DIR "${!NOEX_@}"
as_user=(env "PATH=$work/bin" "TMPDIR=$work/tmp")
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')

fail() {
    echo "first run: $*" >&2
    tail -n 30 "$work"/tmp/*/*.log >&2 || true
    exit 1
}

# Prints the first code block of README.md in this language.
# shellcheck disable=SC2016 # The backquotes are Markdown.
block() {
    sed -n '/^```'"$1"'$/,/^```$/{/^```$/q;/^```/!p}' "$work/noex/README.md"
}

# Prints the response to a request for a port and a path. `method` can replace GET.
get() (
    exec 3<>"/dev/tcp/127.0.0.1/$1"
    printf '%s %s HTTP/1.0\r\nhost: localhost\r\nnoex-token: %s\r\n\r\n' \
        "${method-GET}" "$2" "$token" >&3
    timeout 10 cat <&3
) 2>/dev/null

has() { [[ $(get "$1" "$2") == *"$3"* ]]; }
is_closed() { ! get "$1" / >/dev/null; }
has_no_files() { [[ -z $(ls -A "$work/tmp") ]]; }

eventually() {
    local deadline=$((SECONDS + 30))
    until "$@"; do
        ((SECONDS < deadline)) || fail "timed out: $*"
        sleep 0.1
    done
}

# Prints the processor time of the children that have ended, in seconds.
processor_time() {
    awk '{ print int(($16 + $17) / 100) }' "/proc/$$/stat"
}

cd "$work/noex"
read -ra command < <(block sh | sed 's/ *#.*//')
echo "\$ ${command[*]}"
# There is no terminal here, so the cluster needs `--stay`, and prints no link with a token.
mkfifo "$work/output"
"${as_user[@]}" "NOEX_HTTP_TOKEN=$token" "${command[@]}" --quiet -- --stay >"$work/output" &
cluster=$!
exec 4<"$work/output"
line='' output='' ports=()
until [[ $line == *'c is process'* ]]; do
    IFS= read -r -t 1200 -u 4 line || fail 'the cluster has ended, or hangs'
    printf '%4ss  %s\n' "$SECONDS" "$line"
    output+=$line
    case $line in
        *dashboard:*) dashboard=${line##*:} ;;
        *'is process'*) ports+=("${line##*:}") ;;
    esac
done
[[ $output == *Crashing*' 0 failed, 0 lost'* ]] || fail 'the crash must lose no bid'

eventually has "$dashboard" / '<title>noex'
for name in a b c; do
    eventually has "$dashboard" /api/moment '"name":"'$name'","state":"up"'
done
# This node has no store of its own.
eventually has "$dashboard" /api/states Lamp
for port in "${ports[@]}"; do
    eventually has "$port" / '<title>Auction'
    eventually has "$port" /rooms/Lamp '"bidder"'
done
# Even this must not leave a node or a file behind.
kill -9 "$cluster"
wait "$cluster" 2>/dev/null || true
for port in "${ports[@]}"; do eventually is_closed "$port"; done
eventually has_no_files

echo '$ cargo short-test'
first=$(processor_time)
# After a failed test, the build folder is still of use.
status=0
# The script only calls that command, so this tries both.
"${as_user[@]}" scripts/short_test.sh || status=$?
echo "== processor time: ${first}s for the first command, $(($(processor_time) - first))s for the short tests"

# The other checks only build this example with the feature `postgres`.
echo '$ cargo run --example orders'
warnings=$("${as_user[@]}" cargo build --quiet --example orders 2>&1) || true
[[ -z $warnings ]] || fail "$warnings"
"${as_user[@]}" "HTTP_ADDR=127.0.0.1:${ports[0]}" RUST_LOG=warn target/debug/examples/orders &
eventually has "${ports[0]}" /products/tea '200 OK'
method=DELETE has "${ports[0]}" /users/1 '501 Not Implemented' || fail 'users must need PostgreSQL'
kill $!
wait $! || true

if [[ -n $keep ]]; then
    [[ ! -e $keep/CACHEDIR.TAG ]] || rm -r "$keep"
    mv --no-target-directory "$work/noex/target" "$keep"
fi
((status == 0)) || fail 'the short tests have failed'
