#!/usr/bin/env bash
# Runs a `cargo test` command, and fails unless a test has passed. Cargo itself succeeds if a filter
# matches no test.
#
# usage: scripts/require_tests.sh COMMAND…
set -euo pipefail

"$@" | awk '
    { print; fflush() }
    /^test result: ok\. [1-9]/ { passed = 1 }
    END { if (!passed) { print "error: no test has passed" >"/dev/stderr"; exit 1 } }'
