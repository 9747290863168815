#!/usr/bin/env bash
# Measures `cargo build` after one edit, for a new project with ten durable types and cargo's defaults.
#
# usage: scripts/rebuild.sh [REPOSITORY…]
#
# With several checkouts of noex, their projects take turns. Each is kept in target/rebuild of its
# checkout. There are two edits: a new statement in a handler, and a new handler.
set -euo pipefail
scripts=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
(($# > 0)) || set -- "${scripts%/*}"
unset "${!CARGO_PROFILE_@}" CARGO_INCREMENTAL CARGO_TARGET_DIR

create_project() {
    mkdir -p src
    cp ../../Cargo.lock .
    cat >Cargo.toml <<'END'
[package]
name = "service"
edition = "2024"

[workspace]

[dependencies]
noex = { path = "../..", features = ["postgres"] }
serde = { version = "1", features = ["derive"] }
END
    for number in {0..9}; do
        sed "s/NUMBER/$number/" "$scripts/rebuild/durable.rs" >"src/account$number.rs"
    done
    {
        printf 'mod account%s;\n' {0..9}
        echo '#[noex::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {'
        printf 'account%s::run().await?;\n' {0..9}
        echo 'Ok(()) }'
    } >src/main.rs
}

# `measure REPOSITORY NAME SED_COMMAND`
measure() (
    cd "$1/target/rebuild"
    sed -i "$3" src/account0.rs
    TIMEFORMAT="%1R s  $2  $1"
    time cargo build --quiet
)

for repository; do
    mkdir -p "$repository/target/rebuild"
    (cd "$repository/target/rebuild" && create_project && cargo build --quiet)
done
for round in 1 2 3; do
    for repository; do
        measure "$repository" statement "/The script adds/a self.cents += $round;"
        measure "$repository" 'handler  ' \
            "/^impl Account/a #[call] fn add_$round(&mut self, cents: u64) { self.cents += cents; }"
    done
done
