#!/usr/bin/env bash
# Publishes the crates of the workspace that the registry lacks. Without `--upload`, it only packages
# and builds them.
#
# usage: scripts/publish.sh [--upload] [--registry NAME]
#
# The registry accepts five new crates at once, and then one in ten minutes, so the script waits when
# it is told to. After an error or an interruption, run it again on the same commit. If the
# registry already has all crates, the script fails, because the version was probably not raised.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

fail() {
    echo "publish: $*" >&2
    exit 1
}

uploads=false
options=(--workspace --locked --color never)
while (($# > 0)); do
    if [[ $1 == --upload ]]; then
        uploads=true
    elif [[ $1 == --registry && ${2-} == [!-]* ]]; then
        options+=(--registry "$2")
        shift
    else
        fail 'usage: scripts/publish.sh [--upload] [--registry NAME]'
    fi
    shift
done

log=$(mktemp)
trap 'rm -f "$log"' EXIT

# `crates CONDITION` prints the names of the public crates that meet a condition of jq.
crates() {
    cargo metadata --no-deps --format-version 1 |
        jq --raw-output ".packages[] | select(.publish != [] and $1) | .name"
}

# A published version can't be corrected.
not_ready() {
    ! $uploads || fail "$1; see \"Publishing\" in CONTRIBUTING.md"
    echo "publish: before an upload: $1" >&2
}

wait_for_registry() {
    local time end seconds=600
    time=$(sed -n 's/.*try again after \(.* GMT\).*/\1/p' "$log")
    if [[ -n $time ]] && end=$(date --date "$time" +%s 2>/dev/null); then
        seconds=$((end - $(date +%s) + 1))
    fi
    # The clocks can differ.
    ((seconds >= 10)) || seconds=10
    echo "publish: the registry's limit is reached; waiting ${seconds}s"
    sleep "$seconds"
}

homeless=$(crates '.repository == null' | xargs)
[[ -z $homeless ]] || not_ready "no repository is set for $homeless"
! grep -q 'noex = { path' README.md || not_ready 'README.md still depends on noex by its path'

# All crates are built before the first one is uploaded.
cargo publish "${options[@]}" --dry-run
if ! $uploads; then
    echo 'publish: the dry run has passed; nothing is uploaded without --upload'
    exit
fi

# Cargo knows the order. Before it uploads anything, it fails for a crate that the registry has.
left=$(crates true | wc -l)
has_uploaded=false
while ((left > 0)) && ! cargo publish "${options[@]}" --no-verify 2>&1 | tee "$log"; do
    if grep -qE '^ *Uploaded ' "$log"; then
        has_uploaded=true
    fi
    published=$(sed -n 's/^error: crate \([^@]*\)@.* already exists on .*/\1/p' "$log")
    if [[ -n $published ]]; then
        echo "publish: continuing without $published"
        options+=(--exclude "$published")
        left=$((left - 1))
    elif grep -qE '(status|got) 429' "$log"; then
        wait_for_registry
    else
        fail 'stopped; the same command resumes'
    fi
done
if ((left == 0)) && ! $has_uploaded; then
    fail 'nothing was uploaded: the registry already has this version of all crates; raise the version for a new release'
fi
echo 'publish: the registry has all crates'
