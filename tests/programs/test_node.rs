//! The programs that tests start as processes. The variable `TEST_PROGRAM` selects one, and the
//! default is `node`. They share one executable, because each executable takes long to build.

#![expect(clippy::panic, reason = "servers panic on request")]

mod node;
mod program;
mod configured;
mod quitter;
mod own_tasks;
mod user_panics;
mod batch;
mod shop;
mod joiner;
mod failing;
mod remote_tree;
mod workers;
mod ledgers;
mod handover;
mod troubled_feeds;
mod observed;
mod observed_shop;
mod observed_overload;
mod next_service;
mod web_server;
mod logging;
mod health;
mod polling;
mod own_subscriber;

fn main() -> std::process::ExitCode {
    match std::env::var("TEST_PROGRAM").as_deref().unwrap_or("node") {
        "node" => node::main(),
        "program" => program::main(),
        "own_discovery" => configured::with_discovery(),
        "fixed_name" => configured::with_fixed_name(),
        "default_workers" => configured::with_default_workers(),
        "one_worker" => configured::with_one_worker(),
        "quitter" => quitter::main(),
        "own_tasks" => own_tasks::main(),
        "user_panics" => user_panics::main(),
        "batch" => batch::main(),
        "polling" => polling::main(),
        "shop" => shop::main(),
        "joiner" => joiner::main(),
        "failing" => failing::main(),
        "remote_tree" => remote_tree::main(),
        "workers" => workers::main(),
        "ledgers" => ledgers::main(),
        "handover" => handover::main(),
        "troubled_feeds" => troubled_feeds::main(),
        "observed" => observed::main(),
        "next_service" => next_service::main(),
        "web_server" => web_server::run(),
        "default_logging" => logging::with_default(),
        "own_subscriber" => own_subscriber::run(),
        "own_logging" => logging::with_own(),
        "health" => health::with_default_log(),
        "health_with_slow_exporter" => health::with_slow_exporter(),
        "health_with_foreign_log" => health::with_foreign_log(),
        other => panic!("tests/programs has no program `{other}`"),
    }
}
