#!/usr/bin/env bash
# Checks that the contract tests fail when a promise is broken.
#
#   scripts/contract_red.sh [ROW…]        # example: C07 C14; default: all rows
#   scripts/contract_red.sh --sample      # up to twelve rows, which depend on the commit
#
# For each row of docs/contract.md, the script makes the row's change in a copy of the tree. There
# the row's first test must still compile, and must fail. Before that, the test must pass without
# the change. One line is printed for each row. The exit code is 1 if a test passes in spite of the
# change, or fails without it, or if a change can't be made.
#
# One build serves most rows: a function that a row changes gets a *switch*, which runs the changed
# body if the program is in a folder with the row's id, and the original body otherwise. A variable
# would not do, because some tests start programs with an empty environment. The other rows, such as
# those that change a constant, are built one by one.
#
# The copy and its build stay in target/contract-red, so that the next run builds only what has
# changed. The output of the tests is in target/contract-red/log.
#
#   CONTRACT_RED_SEED=target    the first run copies the built dependencies from this folder
#   CONTRACT_RED_JOBS=4         the number of tests that run at the same time
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

place=$PWD/target/contract-red
tree=$place/tree
originals=$place/originals
programs=$place/programs
log=$place/log
export CARGO_TARGET_DIR=$place/built
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL-1}
# The time-out for a test without a change, in seconds. Intact tests are much faster.
patience=300

main() {
    local all=() rows=() row id file
    if [[ $* == --sample ]]; then
        mapfile -t all < <(rows_of docs/contract.md | sample)
    else
        mapfile -t all < <(rows_of docs/contract.md "$@")
    fi
    if [[ ${#all[@]} -eq 0 ]]; then
        echo "docs/contract.md has no such row: $*" >&2
        exit 1
    fi
    seed_build
    copy_tree
    rm -rf "$log" "$originals" "$programs"
    mkdir -p "$log" "$programs"
    cp -a "$tree" "$originals"

    for row in "${all[@]}"; do
        IFS=$'\t' read -r id _ _ _ file _ <<<"$row"
        if changed_file "$row" >/dev/null; then
            rows+=("$row")
        else
            reject "$id" "broken: the old text is not in $file exactly once"
        fi
    done
    [[ ${#rows[@]} -eq 0 ]] || check "${rows[@]}"

    if [[ -e $log/failed ]]; then
        echo "failed rows: $(sort -u "$log/failed" | xargs)" >&2
        exit 1
    fi
}

check() {
    local row
    build_with_switches "$@"
    echo "built after $SECONDS s; $(wc -l <"$log/switched") of $# rows have a switch"

    # Most tests wait for most of their time, above all those that fail.
    for row in "$@"; do
        while (($(jobs -pr | wc -l) >= ${CONTRACT_RED_JOBS-4})); do sleep 0.1; done
        check_without_build "$row" &
    done
    wait

    # The rows that change no Rust file come first: after them, nothing has to be built again.
    while IFS= read -r -u 3 row; do
        has_switch "$row" || check_with_build "$row"
    done 3< <(printf '%s\n' "$@" | awk -F '\t' '{ print ($5 ~ /\.rs$/) "\t" $0 }' | sort -s -k1,1 | cut -f2-)

    for row in "$@"; do
        grep -qs "^${row%%$'\t'*} " "$log/results" || reject "${row%%$'\t'*}" 'broken: no result'
    done
    echo "done after $SECONDS s"
}

# Prints the requested rows, each as: id, package, target, test, file, old, new.
rows_of() {
    local page=$1
    shift
    awk -v wanted=" $* " -v OFS='\t' '
        /^\*\*C[0-9]+\*\*: / {
            name = $1
            gsub(/[*:]/, "", name)
            # Several rows can have the same name.
            id = name "-" NR
            test = ""
        }
        /^- `/ && test == "" {
            split($0, words, "[`/ ]")
            test = words[3] OFS words[4] OFS words[5]
        }
        /^--- / {
            getline old
            getline new
            if (wanted == "  " || index(wanted, " " name " "))
                print id, test, $2, substr(old, 2), substr(new, 2)
        }' "$page"
}

# Shuffles the rows by the commit, and prints the first twelve that have the same test target as the
# first one. Each further target would take longer to build than these rows take to run.
sample() {
    local commit row impossible=''
    commit=$(git rev-parse HEAD)
    # Some tests of this target need namespaces.
    unshare --mount --net true || impossible=real
    while IFS= read -r row; do
        printf '%s\t%s\n' "$(sha1sum <<<"$commit $row")" "$row"
    done | LC_ALL=C sort | cut -f2- | awk -F '\t' -v impossible="$impossible" '
        target == "" && $3 != impossible { target = $3 }
        $3 == target && ++count <= 12'
}

# The seed is copied and not shared, so that no changed program ends up in it.
seed_build() {
    [[ -n ${CONTRACT_RED_SEED-} && ! -d $CARGO_TARGET_DIR ]] || return 0
    mkdir -p "$CARGO_TARGET_DIR/debug"
    cp -a "$CONTRACT_RED_SEED"/debug/{.fingerprint,build,deps} "$CARGO_TARGET_DIR/debug"
    # A new copy of the tree is newer than the seed, so its crates are built again.
    rm -rf "$tree"
}

# Updates the copy. Unchanged files keep their modification time, so that they are not built again.
# A change that a killed run has left is reverted.
copy_tree() {
    mkdir -p "$tree"
    local file
    while IFS= read -r -d '' file; do
        [[ -f $file ]] || continue
        if ! cmp -s "$file" "$tree/$file"; then
            mkdir -p "$tree/$(dirname "$file")"
            cp "$file" "$tree/$file"
        fi
    done < <(git ls-files -z --cached --others --exclude-standard)
    while IFS= read -r -d '' file; do
        [[ -f $file ]] || rm "$tree/$file"
    done < <(cd "$tree" && find . -type f -print0)
}

# Builds the tests of the rows, and lists the rows that have a switch in $log/switched. If the
# compiler rejects a file, the next attempt leaves out the switches of that file, or else those of
# its crate, or else all.
build_with_switches() {
    local candidates=("$@") in_other_files in_other_crates row file
    while true; do
        printf '%s\n' "${candidates[@]}" | add_switches >"$log/switched"
        if build "$@" 2>"$log/build"; then
            return
        fi
        grep -E '(^| )error' "$log/build" >&2 || true
        if [[ ${#candidates[@]} -eq 0 ]]; then
            echo "the tests can't be built without a change, see $log/build" >&2
            exit 1
        fi
        in_other_files=() in_other_crates=()
        for row in "${candidates[@]}"; do
            IFS=$'\t' read -r _ _ _ _ file _ <<<"$row"
            grep -q "^$file:[0-9:]* error" "$log/build" || in_other_files+=("$row")
            grep -q "^${file%%/*}/[^ ]* error" "$log/build" || in_other_crates+=("$row")
        done
        if [[ ${#in_other_files[@]} -lt ${#candidates[@]} ]]; then
            candidates=("${in_other_files[@]}")
        elif [[ ${#in_other_crates[@]} -lt ${#candidates[@]} ]]; then
            candidates=("${in_other_crates[@]}")
        else
            candidates=()
        fi
        echo "building again, with switches for at most ${#candidates[@]} rows" >&2
    done
}

# Reads rows, and gives a switch to each function that one of them changes. Earlier switches are
# removed. Prints the ids of the rows that got one. Functions are found by rustfmt's indentation.
add_switches() {
    # shellcheck disable=SC2016 # The variables are those of Perl.
    perl -e '
        use strict;
        use File::Find;
        my ($originals, $tree) = @ARGV;
        sub text { open my $in, "<", $_[0] or die "$_[0]: $!"; local $/; <$in> }
        my $function = qr/^(?<head>(?<indent>\ *)(?:pub\b[^\n]*?\ )?(?:const\ |async\ )*fn\ (?<name>\w+)
            (?:(?![;}]\n).)*?\{\n)(?<body>.*?)(?=^\k<indent>\})/msx;

        my (%texts, %changes, @no_longer_const);
        chdir $originals or die;
        find({ no_chdir => 1, wanted => sub { $texts{s|^\./||r} = text($_) if /\.rs$/ } }, ".");
        while (<STDIN>) {
            chomp;
            my ($id, undef, undef, undef, $file, $old, $new) = split /\t/;
            push @{$changes{$file}}, [$id, $old, $new];
        }

        sub with_switches {
            my ($file, $name, $head, $body) = @_;
            # With `impl`, the bodies have different types. Only iterators are easy to join.
            my $is_opaque = $head =~ /->.*\bimpl\b/s;
            return "$head$body" if $is_opaque && ($head !~ /-> impl Iterator\b/ || $body =~ /\breturn\b/);
            my $switched = $body;
            for (@{$changes{$file} // []}) {
                my ($id, $old, $new) = @$_;
                (my $changed = $body) =~ s/\Q$old\E/$new/ or next;
                my $is_on = qq[{
                    static IS_ON: std::sync::LazyLock<bool> = std::sync::LazyLock::new(|| {
                        // A pod of the tests has no /proc, and so runs the original bodies.
                        let program = std::env::current_exe().unwrap_or_default();
                        program.iter().any(|folder| folder == "$id")
                    });
                    *IS_ON
                }];
                if ($is_opaque) {
                    $switched = "let (on, off) = if $is_on { (Some({\n$changed}), None) }
                        else { (None, Some({\n$switched})) };
                        on.into_iter().flatten().chain(off.into_iter().flatten())\n";
                } else {
                    $switched = "if $is_on {\n$changed} else {\n$switched}\n";
                }
                print "$id\n";
            }
            push @no_longer_const, $name if $switched ne $body && $head =~ s/\bconst fn\b/fn/;
            return "$head$switched";
        }
        for my $file (keys %changes) {
            $texts{$file} =~ s/$function/with_switches($file, "$+{name}", "$+{head}", "$+{body}")/ge
                if $file =~ /\.rs$/;
        }

        # A function with a switch is not `const`, and so its callers are not.
        sub as_caller {
            my ($callee, $name, $head, $body) = @_;
            push @no_longer_const, $name if $body =~ /\b$callee\(/ && $head =~ s/\bconst fn\b/fn/;
            return "$head$body";
        }
        while (my $callee = shift @no_longer_const) {
            s/$function/as_caller($callee, "$+{name}", "$+{head}", "$+{body}")/ge
                for grep /\b$callee\(/, values %texts;
        }

        for my $file (grep { $texts{$_} ne text("$tree/$_") } keys %texts) {
            open my $out, ">", "$tree/$file" or die "$file: $!";
            print $out $texts{$file};
        }' "$originals" "$tree"
}

has_switch() {
    grep -qx "${1%%$'\t'*}" "$log/switched"
}

# Checks that the row's test passes without the change, and that it fails with its switch on.
check_without_build() {
    local id test start=$SECONDS
    IFS=$'\t' read -r id _ _ test _ <<<"$1"
    run "$1" "green-$id" "$patience" "$log/$id.green" || true
    if ! said "$test" ok "$log/$id.green"; then
        reject "$id" "broken: $test fails without a change, see $log/$id.green"
        return
    fi
    # With the change, a test that takes so much longer than now counts as one that does not end.
    echo $((60 + 3 * (SECONDS - start))) >"$log/$id.patience"
    if has_switch "$1"; then
        check_red "$1"
    fi
}

# Makes the row's change in its file, and checks that the test fails.
check_with_build() {
    local id file
    IFS=$'\t' read -r id _ _ _ file _ <<<"$1"
    # Otherwise the test has failed without the change.
    [[ -e $log/$id.patience ]] || return 0
    cp "$tree/$file" "$place/before"
    changed_file "$1" >"$tree/$file"
    if build "$1" 2>"$log/$id.red"; then
        check_red "$1"
    else
        reject "$id" "broken: can't be built with the change, see $log/$id.red"
    fi
    # Written again, so that its modification time changes and it is built again.
    cp "$place/before" "$tree/$file"
}

check_red() {
    local id test code=0
    IFS=$'\t' read -r id _ _ test _ <<<"$1"
    run "$1" "$id" "$(<"$log/$id.patience")" "$log/$id.red" || code=$?
    if [[ $code -ne 0 ]] && said "$test" FAILED "$log/$id.red"; then
        say "$id" "red: $test"
    elif [[ $code -eq 124 || $code -eq 137 ]]; then
        # The test waits for what was promised.
        say "$id" "red: $test does not end"
    elif grep -q '^thread .* has overflowed its stack' "$log/$id.red.stderr"; then
        # That aborts the program before it prints a result.
        say "$id" "red: $test overflows its stack"
    elif [[ $code -eq 0 ]] && said "$test" ok "$log/$id.red"; then
        reject "$id" "GREEN: $test passes in spite of the change"
    else
        reject "$id" "broken: $test did not run, see $log/$id.red"
    fi
}

# Builds the test targets of the rows, and the examples that their tests start. Links each target
# as $programs/PACKAGE.TARGET. With `--workspace`, all targets share one set of features.
build() (
    cd "$tree"
    local cargo=(--workspace --quiet '--message-format=json-render-diagnostics,json-diagnostic-short')
    local selected folder kind name program
    mapfile -t selected < <(
        printf '%s\n' "$@" | cut -f3 | sort -u | sed 's/^/--test=/; s/^--test=lib$/--lib/'
    )
    cargo test "${cargo[@]}" --no-run "${selected[@]}" >"$log/artifacts" || exit 1
    mapfile -t selected < <(programs_of "$@" | sort -u)
    if [[ ${#selected[@]} -gt 0 ]]; then
        cargo build "${cargo[@]}" "${selected[@]}" >/dev/null || exit 1
    fi
    local artifact='.*"manifest_path":"([^"]*)/Cargo.toml","target":\{"kind":\["(lib|test)"\]'
    artifact+='[^}]*"name":"([^"]*)".*"executable":"([^"]*)".*'
    while IFS=$'\t' read -r folder kind name program; do
        [[ $folder -ef $tree ]] && folder=noex
        [[ $folder -ef $tree/tests ]] && folder=noex-tests
        [[ $folder -ef $tree/tests/sim ]] && folder=noex-sim
        [[ $kind == lib ]] && name=lib
        ln -sf "$program" "$programs/${folder##*/}.$name"
    done < <(sed -En "s#$artifact#\1\t\2\t\3\t\4#p" "$log/artifacts")
)

# Prints the programs that the first tests of these rows start. If one is missing here, its test
# fails without a change.
programs_of() {
    local row package target
    for row in "$@"; do
        IFS=$'\t' read -r _ package target _ <<<"$row"
        case $package/$target in
            noex-tests/real)
                printf '%s\n' --example={test_{node,store_node,old_build,new_build},service} \
                    --example={auction,cluster,gateway} --bin=noex
                ;;
        esac
    done
}

# Runs the row's test as cargo does, but from links in a folder with the given name. The test finds
# the programs that it starts next to itself.
run() (
    local folder=$programs/$2 limit=$3 output=$4 package target test
    IFS=$'\t' read -r _ package target test _ <<<"$1"
    trap 'rm -rf "$folder"' EXIT
    mkdir -p "$folder/deps"
    ln -L "$programs/$package.$target" "$folder/deps/$target"
    cp -al "$CARGO_TARGET_DIR/debug/examples" "$folder"
    [[ ! -e $CARGO_TARGET_DIR/debug/noex ]] || ln "$CARGO_TARGET_DIR/debug/noex" "$folder"
    cd "$tree"
    case $package in
        noex) ;;
        noex-tests) cd tests ;;
        noex-sim) cd tests/sim ;;
        *) cd "$package" ;;
    esac || exit 1
    CARGO_MANIFEST_DIR=$PWD timeout --kill-after=10 "$limit" \
        "$folder/deps/$target" --include-ignored "$test" </dev/null >"$output" 2>"$output.stderr"
)

# Whether the test had this outcome.
said() {
    local test=$1 outcome=$2 output=$3
    grep -Eq "^test ([a-z0-9_]+::)*$test \.\.\. $outcome\$" "$output"
}

# Prints the row's file with the change. The old text must be in the file exactly once.
changed_file() {
    local file old new
    IFS=$'\t' read -r _ _ _ _ file old new <<<"$1"
    OLD=$old NEW=$new perl -0777 -ne '
        exit 1 unless length $ENV{OLD} && s/\Q$ENV{OLD}\E/$ENV{NEW}/g == 1;
        print' <"$originals/$file"
}

say() {
    echo "$1 $2" >>"$log/results"
    printf '%s  %s\n' "${1%-*}" "$2"
}

reject() {
    echo "${1%-*}" >>"$log/failed"
    say "$1" "$2"
}

main "$@"
