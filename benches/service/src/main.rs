//! The counter service behind axum, with two worker threads. `measure` starts and loads it.
//!
//! `POST /counter/{key}/add` adds 1, and returns the new count. `GET /sum/{keys}` returns the sum
//! of the counts of the keys below `keys`.
//!
//! Takes `--variant`, `--port` and `--state-size`. The variants `postgres`, `patches` and `sql` also
//! take `--database URL`, and `file` takes `--database file:PATH`.

mod durable;
mod entity;
mod sql;
mod task;

use std::fmt::Display;
use std::process::ExitCode;

use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::post;
use tokio::net::TcpListener;

const ADD: &str = "/counter/{key}/add";
const SUM: &str = "/sum/{keys}";

type Failure = (StatusCode, String);

fn main() -> ExitCode {
    match option("--variant").as_str() {
        "stateless" => without_node(async { stateless_routes() }),
        "task" => without_node(async { task::routes() }),
        "sql" => without_node(sql::routes()),
        "entity" => with_entities(),
        "postgres" | "patches" | "file" => with_durable_entities(),
        variant => panic!("unknown variant: {variant}"),
    }
}

fn without_node(routes: impl Future<Output = Router>) -> ExitCode {
    harness::tokio_rt("mt2").block_on(async { serve(routes.await).await });
    ExitCode::SUCCESS
}

#[noex::main(worker_threads = 2)]
async fn with_entities() {
    serve(entity::routes().await).await;
}

#[noex::main(worker_threads = 2)]
async fn with_durable_entities() {
    serve(durable::routes().await).await;
}

fn stateless_routes() -> Router {
    Router::new().route(ADD, post(async |Path(key): Path<u64>| key.to_string()))
}

async fn serve(routes: Router) {
    let listener = TcpListener::bind(format!("127.0.0.1:{}", option("--port"))).await;
    let served = axum::serve(listener.expect("the port is free"), routes).await;
    served.expect("the server runs until it is killed");
}

/// The part of a state that never changes: random letters, which PostgreSQL does not compress.
fn padding() -> String {
    let size = option("--state-size").parse().expect("it is a number");
    let mut random = 0_u64;
    let letter = |_| {
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from(b'a' + ((random >> 33) % 26) as u8)
    };
    (0_usize..size).map(letter).collect()
}

fn option(name: &str) -> String {
    harness::arg(name).unwrap_or_else(|| panic!("{name} is missing"))
}

fn unavailable(error: impl Display) -> Failure {
    (StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}
