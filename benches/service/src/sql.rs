//! No actors: one prepared statement for each request, on a pool of 16 connections.
//!
//! The padding is a column with a default, so a request does not send it. PostgreSQL stores a large
//! value outside of its row, and does not write it again when the count changes.

use axum::Router;
use axum::extract::{Path, State};
use axum::routing::{get, post};
use deadpool_postgres::tokio_postgres::NoTls;
use deadpool_postgres::{Manager, Pool};

use crate::{ADD, Failure, SUM, option, padding, unavailable};

const POOL_SIZE: usize = 16;

pub(crate) async fn routes() -> Router {
    let config = option("--database").parse().expect("it is a URL");
    let pool = Pool::builder(Manager::new(config, NoTls)).max_size(POOL_SIZE);
    let pool = pool.build().expect("the pool has no time-outs");
    let create = format!(
        "CREATE TABLE counters (
            key bigint PRIMARY KEY, count bigint NOT NULL, padding text NOT NULL DEFAULT '{}')",
        padding()
    );
    let client = pool.get().await.expect("the database runs");
    client.batch_execute(&create).await.expect("it is empty");
    let routes = Router::new().route(ADD, post(add)).route(SUM, get(sum));
    routes.with_state(pool)
}

async fn add(State(pool): State<Pool>, Path(key): Path<i64>) -> Result<String, Failure> {
    let sql = "INSERT INTO counters (key, count) VALUES ($1, 1)
        ON CONFLICT (key) DO UPDATE SET count = counters.count + 1 RETURNING count";
    query_number(&pool, sql, key).await
}

async fn sum(State(pool): State<Pool>, Path(keys): Path<i64>) -> Result<String, Failure> {
    let sql = "SELECT sum(count)::bigint FROM counters WHERE key < $1";
    query_number(&pool, sql, keys).await
}

async fn query_number(pool: &Pool, sql: &str, parameter: i64) -> Result<String, Failure> {
    let client = pool.get().await.map_err(unavailable)?;
    let statement = client.prepare_cached(sql).await.map_err(unavailable)?;
    let row = client.query_one(&statement, &[&parameter]).await;
    Ok(row.map_err(unavailable)?.get::<_, i64>(0).to_string())
}
