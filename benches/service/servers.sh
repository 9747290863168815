# shellcheck shell=bash
# Finds, starts and stops the servers of `benches/run`. All of them listen only on loopback.

restate_peer=$(dirname "${BASH_SOURCE[0]}")/../restate-peer
built_pgbouncer=$(dirname "${BASH_SOURCE[0]}")/../../target/pgbouncer-1.24/pgbouncer

# A script can set these before it calls `start_postgres`.
postgres_variables=() postgres_options=()

# The start of a command that runs in a new network namespace, from which nothing can be reached.
with_only_loopback=(unshare --net)
[ "$EUID" = 0 ] || with_only_loopback+=(--map-root-user)
with_only_loopback+=(sh -c 'ip link set lo up && exec "$@"' sh)

# Prints the folder of the programs of PostgreSQL. Debian does not have it in PATH.
postgres_programs() {
    local initdb
    initdb=$(command -v initdb ||
        compgen -G '/usr/lib/postgresql/*/bin/initdb' | sort -V | tail -n 1) &&
        dirname "$(realpath "$initdb")"
}

# Prints the path of a PgBouncer of version 1.21 or later, which supports prepared statements.
pgbouncer_program() {
    local program
    for program in pgbouncer /usr/sbin/pgbouncer "$built_pgbouncer"; do
        if [[ $("$program" --version 2>&1) =~ ^PgBouncer\ 1\.([0-9]+) ]] &&
            ((BASH_REMATCH[1] >= 21)); then
            command -v "$program"
            return
        fi
    done
    return 1
}

restate_server() {
    compgen -G "$restate_peer/node_modules/@restatedev/restate-server-*/bin/restate-server" |
        head -n 1
}

has_restate() {
    local version
    restate_server >/dev/null && version=$(node --version 2>&1) && version=${version%%.*} &&
        [ "${version#v}" -ge 22 ]
}

# Sets `data`. When the script ends, the servers are stopped and the folder is removed.
create_data_directory() {
    data=$(mktemp -d "${PEERS_DATA:-/var/tmp}/noex-peers.XXXXXX")
    servers=()
    trap clean_up EXIT
    if [ "$(stat --file-system --format %T "$data")" = tmpfs ]; then
        fail "$data is in memory, where commits cost nothing: set PEERS_DATA to a folder on a disk"
    fi
}

# Sets `database`, `password` and `as_user`. A commit waits for the disk, as it does by default.
start_postgres() {
    local programs
    as_user=()
    programs=$(postgres_programs)
    password=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
    mkdir -m 700 "$data/postgres"
    echo "$password" >"$data/postgres/password"
    # PostgreSQL refuses to run as root.
    if [ "$EUID" = 0 ]; then
        chmod 711 "$data"
        chown -R nobody "$data/postgres"
        as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
    fi
    as_user+=(env --chdir "$data/postgres")
    "${as_user[@]}" "$programs/initdb" --pgdata data --username peers --pwfile password \
        --auth scram-sha-256 --encoding UTF8 >"$data/initdb.log" 2>&1 || fail "initdb failed"
    next_port
    # On SIGQUIT, PostgreSQL also ends its other processes.
    start postgres QUIT "${as_user[@]}" "${postgres_variables[@]}" "$programs/postgres" -D data \
        -h 127.0.0.1 -p "$port" -k '' "${postgres_options[@]}"
    wait_until "$programs/pg_isready" --host 127.0.0.1 --port "$port" --username peers
    database="postgres://peers:$password@127.0.0.1:$port/postgres?sslmode=disable"
}

# Call it right after `start_postgres`. It points `database` to a pooler in transaction mode.
start_pgbouncer() {
    local server_port=$port
    next_port
    # The user of the servers may have no access to the original.
    install "$(pgbouncer_program)" "$data/postgres/pgbouncer"
    "${as_user[@]}" tee users >/dev/null <<<"\"peers\" \"$password\""
    "${as_user[@]}" tee pgbouncer.ini >/dev/null <<END
[databases]
postgres = host=127.0.0.1 port=$server_port
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $port
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users
pool_mode = transaction
max_prepared_statements = 200
END
    start pgbouncer KILL "${as_user[@]}" ./pgbouncer pgbouncer.ini
    wait_until is_listening "$port"
    database=${database/:$server_port\//:$port/}
}

# Takes a command, and sets `url`.
start_service() {
    next_port
    url=http://127.0.0.1:$port
    start service KILL env NOEX_PORT=0 NOEX_LISTEN=127.0.0.1 "$@" --port "$port"
    wait_until is_listening "$port"
}

# Takes the size of a state, and sets `url`.
start_restate() {
    local handler ingress admin node
    next_port && handler=$port
    next_port && ingress=$port
    next_port && admin=$port
    next_port && node=$port
    url=http://127.0.0.1:$ingress admin_url=http://127.0.0.1:$admin
    start restate-handler KILL env RESTATE_LOGGING=WARN NODE_ENV=production \
        node "$restate_peer/counter.js" "$handler" "$1"
    start restate KILL env DO_NOT_TRACK=1 \
        RESTATE_INGRESS__BIND_ADDRESS="127.0.0.1:$ingress" \
        RESTATE_ADMIN__BIND_ADDRESS="127.0.0.1:$admin" \
        "$(restate_server)" --config-file "$restate_peer/restate.toml" --no-logo \
        --base-dir "$data/restate" --bind-address "127.0.0.1:$node"
    wait_until http --header 'content-type: application/json' "$admin_url/deployments" \
        --data "{\"uri\": \"http://127.0.0.1:$handler\"}"
    # A query needs all partitions.
    wait_until restate_query 'SELECT count(*) FROM state'
    wait_until http "$url/restate/health"
}

restate_sum() {
    restate_query "SELECT sum(value_utf8::bigint) AS sum FROM state WHERE key = 'count'" |
        tr -dc 0-9
}

restate_query() {
    http --header 'content-type: application/json' --header 'accept: application/json' \
        --data "{\"query\": \"$1\"}" "$admin_url/query"
}

http() { curl --disable --no-progress-meter --fail --noproxy '*' "$@"; }

show_logs() { [ -z "${data-}" ] || tail --verbose -n 10 "$data"/*.log >&2 2>/dev/null || true; }

fail() {
    echo "$1" >&2
    show_logs
    exit 1
}

# Takes a name, the signal that stops the server, and a command.
start() {
    "${@:3}" >"$data/$1.log" 2>&1 &
    servers=("$2:$!" "${servers[@]}")
}

clean_up() {
    local server
    for server in "${servers[@]}"; do
        # The server may have ended already, and its status says nothing.
        { kill -s "${server%:*}" "${server#*:}" && wait "${server#*:}"; } 2>/dev/null || true
    done
    rm -rf "$data"
}

# Sets `port` to a free one, below those that Linux gives to outgoing connections.
next_port() {
    port=$((${port:-20000 + RANDOM % 10000} + 1))
    while is_listening "$port"; do port=$((port + 1)); done
}

is_listening() { [ -n "$(ss --no-header --tcp --listening "sport = :$1")" ]; }

wait_until() {
    local deadline=$((SECONDS + 60)) server
    until "$@" >/dev/null 2>&1; do
        for server in "${servers[@]}"; do
            kill -0 "${server#*:}" 2>/dev/null || fail "a server has ended"
        done
        [ "$SECONDS" -lt "$deadline" ] || fail "a server is not ready after 60 s: $*"
        sleep 0.1
    done
}
