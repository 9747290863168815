#!/usr/bin/env bash
# Checks the working tree against the latest release, which is the last line of tests/releases/list.txt.
#
# usage: scripts/releases.sh STEP…
#        scripts/releases.sh fixtures URL
#
#   node       builds a node of the release, for the upgrade tests
#   programs   builds and runs its examples, its README and its guide with the working tree
#   starter    builds and tests the project of its `noex new` with the working tree
#   fixtures   writes the stored data of a new release; URL is an empty database
#
# The results are in target/releases. The script uses what `cargo test --workspace` builds, so it is
# fastest after that command. docs/design/releases.md explains the checks.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

tree=$PWD
release=$(tail -n 1 tests/releases/list.txt)
folder=$tree/tests/releases/$release
place=$tree/target/releases/$release
export CARGO_BUILD_BUILD_DIR=${CARGO_BUILD_BUILD_DIR-$tree/target}
export CARGO_TARGET_DIR=$tree/target/releases/build
built=$CARGO_TARGET_DIR/debug
export LC_ALL=C

main() {
    (($# > 0)) || fail 'name a step: node, programs, starter or fixtures'
    if [[ $1 == fixtures && $# == 2 ]]; then
        build_node --bin noex
        write_fixtures "$2"
        return
    fi
    local step
    for step in "$@"; do
        echo "== $release: $step (after ${SECONDS}s)"
        case $step in
            node) build_node ;;
            programs) run_programs ;;
            starter) test_starter ;;
            *) fail "there is no step '$step'" ;;
        esac
    done
}

fail() {
    echo "releases: $*" >&2
    exit 1
}

# Replaces a folder with the files of the release.
unpack() {
    git cat-file -e "$release^{commit}" || fail "this clone lacks $release; run 'git fetch --unshallow'"
    rm -rf "$1"
    mkdir -p "$1"
    git archive "$release" | tar -x -C "$1"
}

# Replaces a folder with the files of the release, as a user has them after the changelog's upgrade steps.
unpack_upgraded() {
    unpack "$1"
    [[ ! -e $folder/upgrade.patch ]] || patch --quiet -p1 -d "$1" <"$folder/upgrade.patch"
}

# Prints the lock file of the working tree, and the packages of the registry that only the release has.
# With the versions of the working tree, cargo does not build the dependencies again.
print_lock_file() {
    git -C "$tree" show "$release:Cargo.lock" | awk -v RS= -v ORS='\n\n' '
        NR == FNR { is_known[$4] = 1; print; next }
        /\nsource = / && !is_known[$4]' "$tree/Cargo.lock" -
}

# The node is an example in the workspace of the release, so its dependencies have the same features and
# profile as in `cargo test --workspace`. The arguments name further targets.
build_node() (
    unpack "$place/source"
    cd "$place/source"
    print_lock_file >Cargo.lock
    cp -r "$tree/tests/releases/node" examples/release_node
    cargo build --quiet --workspace --example release_node "$@"
    cp --remove-destination "$built/examples/release_node" "$place/node"
)

# Builds the programs of the release against the working tree, and runs those that end by themselves.
# `cargo test --workspace` covers those that the working tree still has, so they are left out.
run_programs() (
    local source=$place/upgraded kind name path examples=() tests=()
    unpack_upgraded "$source"
    make_package "$source"
    # After `cargo test --workspace`, this compiles nothing. A changed example is replaced below.
    cargo build --quiet --workspace --example million --example soak --example cluster
    cd "$place/programs"

    list_programs >targets
    while read -r kind name path; do
        if is_program_unchanged "$source" "$path"; then
            continue
        elif [[ $kind == example ]]; then
            examples+=("--example=$name")
        else
            tests+=("--test=$name")
        fi
    done <targets
    echo "of $(wc -l <targets) programs, these have changed: ${examples[*]} ${tests[*]}"
    ((${#examples[@]} == 0)) || cargo build --quiet "${examples[@]}"
    ((${#tests[@]} == 0)) || cargo test --quiet --all-features "${tests[@]}"
    run_changed_pages

    "$built/examples/million" 10000
    "$built/examples/soak" 0.05
    "$built/examples/cluster" </dev/null
)

# Makes a package of the programs in a folder. Its workspace consists of links to the working tree.
# Cargo identifies a crate by its path in its workspace, so it finds the crates of the tree already built.
make_package() {
    local workspace=$place/tree package=$place/programs
    rm -rf "$workspace" "$package"
    mkdir -p "$workspace" "$package/src"

    ln -s "$tree"/* "$workspace"
    rm -f "$workspace"/{Cargo.toml,Cargo.lock,target}
    sed 's|^members = \[|& "../programs",|' Cargo.toml >"$workspace/Cargo.toml"
    print_lock_file >"$workspace/Cargo.lock"

    cp "$folder/manifest.toml" "$package/Cargo.toml"
    echo 'pub use noex; #[cfg(doctest)] mod guide; #[cfg(doctest)] mod readme;' >"$package/src/lib.rs"
    tar -c -C "$1" -T "$folder/programs.txt" | tar -x -C "$package"
}

# Prints the kind, the name and the file of each example and test of the package.
list_programs() {
    # shellcheck disable=SC2016 # The variables are those of Perl.
    cargo metadata --no-deps --format-version 1 | perl -MJSON::PP -ne '
        my ($package) = grep { $_->{name} eq "programs" } @{ decode_json($_)->{packages} };
        my $folder = $package->{manifest_path} =~ s/Cargo.toml$//r;
        for my $target (@{ $package->{targets} }) {
            my $path = substr $target->{src_path}, length $folder;
            print "$target->{kind}[0] $target->{name} $path\n" if $path !~ m{^src/};
        }'
}

is_program_unchanged() {
    local source=$1 path=$2
    if [[ $path == examples/* ]]; then
        is_example_unchanged "$source" "$(cut -d/ -f1,2 <<<"$path")"
    elif [[ $path == */main.rs ]]; then
        is_same_code "$source/${path%/*}" "$tree/${path%/*}"
    else
        is_test_unchanged "$source/$path"
    fi
}

# Compares a test of a release, and the files that it includes, with the working tree.
is_test_unchanged() {
    local included
    has_same_file "$1" || return 1
    while read -r included; do
        has_same_file "${1%/*}/$included" || return 1
    done < <(grep -oP '^include!\("\K[^"]+' "$1")
}

# Runs the doc tests of the package, without the pages whose code is the same in the working tree.
run_changed_pages() {
    local page program changed=()
    for page in README.md docs/guide/*.md; do
        if grep -qF "../$page" "$tree"/src/{guide,readme}.rs &&
            [[ $(code_of_page "$page") == "$(code_of_page "$tree/$page")" ]]; then
            : >"$page"
        elif [[ -n $(code_of_page "$page") ]]; then
            changed+=("$page")
        fi
    done

    # This file has doc tests of its own, which include programs.
    [[ $(own_doc_tests src/guide.rs) == "$(own_doc_tests "$tree/src/guide.rs")" ]] ||
        changed+=(src/guide.rs)
    while read -r program; do
        has_same_file "$program" || changed+=("$program")
    done < <(grep -oP '"/\K[\w/]+\.rs' src/guide.rs)

    echo "of its guide, these files have changed: ${changed[*]}"
    ((${#changed[@]} == 0)) || cargo test --quiet --doc
}

# Prints the blocks of a page that rustdoc may take for tests.
code_of_page() {
    awk '
        /^[ >]*```/ {
            if (!is_open) is_rust = !/``` ?(text|sh|sql|toml|json|yaml|console)$/
            is_open = !is_open
            if (is_rust) print
            next
        }
        is_open ? is_rust : /^    /' "$1"
}

# Leaves out the folders of the included files, which can have moved.
own_doc_tests() {
    sed -n 's|"/[a-z_/-]*/|"|; \|^ *///|p' "$1"
}

# Checks whether a test or a test program of the working tree has the same code, under any name.
has_same_file() {
    local other longest_line
    longest_line=$(awk '!/^ *\/\// && length > length(line) { line = $0 } END { print line }' "$1")
    while read -r other; do
        ! is_same_code "$1" "$tree/$other" || return 0
    done < <(git -C "$tree" grep -lF -e "$longest_line" -- 'tests/*.rs')
    return 1
}

# Compares an example of a release, and the folders that it includes, with the working tree.
is_example_unchanged() {
    local source=$1 example=$2 part
    for part in "$example" $(grep -rohP '"(\.\./)+\K[\w.]+' "$source/$example" | sed 's|^|examples/|'); do
        is_same_code "$source/$part" "$tree/$part" || return 1
    done
}

# Compares two files or folders, without their comments and their documentation.
is_same_code() {
    diff --recursive --exclude='*.md' --ignore-matching-lines='^ *//' "$1" "$2" &>/dev/null
}

# Builds and tests the project that `noex new` of the release writes, against the working tree. With its
# own manifest, it shares no build with the other steps, but most of that of scripts/starter.sh.
test_starter() (
    local template=$place/upgraded/noex-cli/template project=$place/starter
    unpack_upgraded "$place/upgraded"
    if is_same_code "$template" "$tree/noex-cli/template"; then
        echo 'its starter is unchanged, so scripts/starter.sh covers it'
        return
    fi

    rm -rf "$project"
    mkdir "$project"
    cd "$project"
    cp -r "$template"/{src,tests} .
    sed -e 's|{{name}}|shop|' -e '/{{rust}}/d' -e "s|{{source}}|path = \"$tree\"|" \
        "$template/Cargo.toml.in" >Cargo.toml
    print_lock_file >Cargo.lock
    # Only the first command shows whether the program builds without the feature `testing`.
    cargo build --quiet
    cargo test --quiet
)

# Each time in a fixture is years in the past, or a century ahead, so its tests pass on any day.
write_fixtures() {
    local database=$1 node=$place/node noex=$built/noex files url
    [[ ! -e $folder/dump.sql ]] || fail "the fixtures of a release never change"
    mkdir -p "$folder"
    files=$(mktemp -d)
    export NOEX_PORT=0 RUST_LOG=off RUST_BACKTRACE=0
    # A copy stores the id of its origin.
    (exec_node "$node" "file:$files/origin" '-12y' start)
    for url in "file:$files/closed.redb" "file:$files/killed.redb" "$database"; do
        "$noex" store copy "file:$files/origin" "$url"
        (exec_node "$node" "$url" '+100y' tenants-write-summary)
        (exec_node "$node" "$url" '+100y' write-receipts)
        write_parked "$node" "$url" "$files/clock"
        (exec_node "$node" "$url" '-10y' write-failed)
        (exec_node "$node" "$url" '-10y' write-diaries)
        write_and_kill "$node" "$url" 'write-from-outside write-jobs'
        write_and_kill "$node" "$url" 'tenants-write tenants-write-timers'
        (exec_node "$node" "$url" '-10y' write-gradual-resume)
    done
    (exec_node "$node" "file:$files/closed.redb" '-10y' 'write-rows write')
    write_and_kill "$node" "file:$files/killed.redb" 'write-rows write'
    write_and_kill "$node" "$database" 'write-rows write'
    (exec_node "$node" "file:$files/ahead.redb" '+100y' tenants-write-delay)
    write_and_kill "$node" "file:$files/large.redb" large-values-write
    write_and_kill "$node" "file:$files/children.redb" 'dynamic-children-host dynamic-children-write'
    gzip -9 -n --keep "$files"/*.redb
    mv "$files"/*.gz "$folder"
    dump_database "$database" >"$folder/dump.sql"

    record_readings "$node" "$noex" "file:$files/closed.redb" >"$folder/closed.readings"
    record_readings "$node" "$noex" "file:$files/killed.redb" >"$folder/killed.readings"
    record_readings "$node" "$noex" "$database" >"$folder/dump.readings"

    set_store_aside "$database" dumped_first
    write_and_kill "$node" "$database" large-values-write
    dump_database "$database" | gzip -9 -n >"$folder/large.sql.gz"

    set_store_aside "$database" dumped_large
    write_residents "$node" "$database" "$files"
    dump_database "$database" | gzip -9 -n >"$folder/residents.sql.gz"

    set_store_aside "$database" dumped_residents
    write_dynamic_children "$node" "$database"
    dump_database "$database" | gzip -9 -n >"$folder/children.sql.gz"
    rm -r "$files"
}

dump_database() {
    psql -q "$1" -c 'DROP FUNCTION public.clock_timestamp'
    pg_dump --no-owner --exclude-schema='dumped_*' "$1" | grep -v '^\\\(un\)\?restrict\|^--\|^$'
}

# Renames the schema of the store, so that the next node creates a new store.
set_store_aside() {
    psql -q "$1" -c "ALTER SCHEMA public RENAME TO $2; CREATE SCHEMA public"
}

# Drains a node with running jobs. The node that takes their queue is suspended, so the updates of
# these jobs stay unread. Both nodes are killed at the end.
write_residents() (
    local node=$1 url=$2 task output news
    cd "$3"
    pids=()
    trap 'kill -9 "${pids[@]}"' EXIT
    for task in leave adopt; do
        exec {output}< <(exec_node "$node" "$url" '-10y' "residents-$task stay")
        pids+=("$!")
        read -r -u "$output"
    done
    kill -STOP "${pids[1]}"
    touch go

    SECONDS=0
    for news in Done Failed Interrupted; do
        until [[ $(psql -At "$url" -c "SELECT 1 FROM noex_message WHERE data LIKE '%news%$news%'") ]]; do
            ((SECONDS < 10)) || fail "no resident has stored the update '$news'"
            sleep 0.1
        done
    done
)

# Starts and terminates dynamic children, and kills the node once the claim of `ledger` has expired.
write_dynamic_children() (
    local node=$1 url=$2 output pid
    local expired="SELECT 1 FROM noex_state WHERE key = 'release-feeds/ledger' AND data IS NULL"
    exec {output}< <(exec_node "$node" "$url" '-10y' 'dynamic-children-host dynamic-children-write stay')
    pid=$!
    trap 'kill -9 "$pid"' EXIT
    read -r -u "$output"

    SECONDS=0
    until [[ $(psql -At "$url" -c "$expired") ]]; do
        ((SECONDS < 60)) || fail 'the claim of a terminated child has not expired'
        sleep 0.1
    done
)

# Prints what the release itself reads from a store: commands with their output, and then the ids of
# the jobs that its timers start. This changes the store.
record_readings() {
    local node=$1 noex=$2 url=$3 command key words
    local commands=(
        'settings STORE'
        'jobs STORE noex.job:release-tenant.import'
        'jobs STORE noex.job:release-tenant.import --by key'
        'show STORE noex.job:release-tenant.import controls'
        'show STORE release-account log --all'
    )
    for key in delayed ended evicted long paused report timers; do
        commands+=("show STORE release-tenant $key --all")
    done
    for command in "${commands[@]}"; do
        echo "\$ noex store $command"
        read -r -a words <<<"$command"
        "$noex" store "${words[@]/#STORE/$url}"
    done
    echo '$ node'
    NOEX_STORE=$url RELEASE_TASK='tenants-use tenants-use-timers' "$node" 2>&1
}

# Parking takes an hour, so the clock jumps over each back-off. It can't just run fast: a node would
# take that for an endless suspension of its machine, and would not use its lease.
write_parked() {
    local node=$1 url=$2 clock=$3 minutes=$((-11 * 365 * 24 * 60)) pid=
    while [[ -z $pid ]] || kill -0 "$pid" 2>/dev/null; do
        minutes=$((minutes + 10))
        echo "${minutes}m" >"$clock.next"
        mv "$clock.next" "$clock"
        set_database_clock "$url" "${minutes}m"
        if [[ -z $pid ]]; then
            FAKETIME_TIMESTAMP_FILE=$clock FAKETIME_NO_CACHE=1 \
                exec_faked "$node" "$url" write-parked &
            pid=$!
        fi
        sleep 1.5
    done
    wait "$pid"
}

# Replaces this shell with a node. `clock` is the offset of its wall clock, as faketime takes it.
exec_node() {
    local node=$1 url=$2 clock=$3 tasks=$4
    set_database_clock "$url" "$clock"
    FAKETIME=$clock exec_faked "$node" "$url" "$tasks"
}

exec_faked() {
    local node=$1 url=$2 tasks=$3 library
    library=$(env -u FAKETIME faketime -f +0 printenv LD_PRELOAD)
    LD_PRELOAD=$library FAKETIME_DONT_FAKE_MONOTONIC=1 \
        NOEX_STORE=$url RELEASE_TASK=$tasks exec "$node"
}

# A node follows the clock of its database, so this hides the function with which it reads that.
set_database_clock() {
    [[ $1 != file:* ]] || return 0
    psql -q -v ON_ERROR_STOP=1 -v offset="$2" "$1" <<'SQL'
SELECT format('ALTER DATABASE %I SET search_path = public, pg_catalog', current_database()),
    format('CREATE OR REPLACE FUNCTION public.clock_timestamp() RETURNS timestamptz LANGUAGE sql
        AS $$ SELECT now() + %L::interval $$', :'offset') \gexec
SQL
}

write_and_kill() {
    local line
    coproc writer { exec_node "$1" "$2" '-10y' "$3 stay"; }
    local pid=$!
    read -r line <&"${writer[0]}"
    kill -9 "$pid"
    wait "$pid" || [[ $line == written ]]
}

main "$@"
