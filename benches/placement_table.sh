#!/usr/bin/env bash
# Runs the tests of distributed supervisors and of entities in their long form, one at a time, and
# prints what they measure. Fails if a test fails, or if a goal for speed is missed or not measured.
# Needs a machine that does nothing else, and root, nft and faketime for the tests with network
# faults. One run takes several minutes.
#
#   benches/placement_table.sh [RUNS]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cargo build --release --package noex-tests --example test_node
output=$(mktemp)
trap 'rm -f "$output"' EXIT
status=0
for _ in $(seq "${1:-10}"); do
    NOEX_LONG_TESTS=1 cargo test --release --no-fail-fast --package noex-tests --test real -- \
        placement::supervisors:: placement::entities:: network::placement:: \
        --include-ignored --test-threads 1 --show-output 2>&1 | tee "$output" |
        grep -E '^(---- |measured: |test result|error)|FAILED' || status=1

    # These are the calls of `check_time`. A filter that matches no test is not an error for cargo.
    for goal in 'slowest call' 'all answer' 'even load' 'one copy'; do
        if ! grep -q "^measured: $goal" "$output"; then
            echo "error: no test has measured '$goal'" >&2
            status=1
        fi
    done
done
exit "$status"
