//! The shop's own table `users`. Each change of it is committed with a message to a `Customer`.

use std::env::var;

use axum::Json;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::Result;
use noex::prelude::*;
use noex::store::{PreparedMessage, Store};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls, Transaction};

use crate::customer::Customer;
use crate::{NO_USER, failure};

const BONUS_CENTS: u64 = 500;

/// Nodes that start together take turns. No id is used twice, so an erased user never comes back.
const SCHEMA: &str = "
    SELECT pg_advisory_xact_lock(hashtext('users'));
    CREATE TABLE IF NOT EXISTS users (id bigserial PRIMARY KEY, email text NOT NULL UNIQUE)";

type Refusal = (StatusCode, &'static str);

#[derive(Deserialize)]
pub(crate) struct Form {
    email: String,
}

pub(crate) async fn create_table() -> Result<(), Refusal> {
    let db = connect().await?;
    db.batch_execute(SCHEMA).await.map_err(refusal)
}

/// Answers with the user's id. The customer appears a moment later.
pub(crate) async fn sign_up(Json(form): Json<Form>) -> Result<(StatusCode, Json<i64>)> {
    let mut db = connect().await?;
    let tx = db.transaction().await.map_err(refusal)?;
    let insert = "INSERT INTO users (email) VALUES ($1) RETURNING id";
    let row = tx.query_one(insert, &[&form.email]).await;
    let user: i64 = row.map_err(refusal)?.get("id");
    let store = Store::current().map_err(failure)?;
    let welcome = store.prepare(Customer::of(user), |to| to.welcome(BONUS_CENTS));
    commit_with(tx, welcome.map_err(failure)?).await?;
    Ok((StatusCode::ACCEPTED, Json(user)))
}

/// The message can't overtake that of the sign-up, which was committed with the row.
pub(crate) async fn erase(Path(user): Path<i64>) -> Result<StatusCode> {
    let mut db = connect().await?;
    let tx = db.transaction().await.map_err(refusal)?;
    let delete = "DELETE FROM users WHERE id = $1";
    if tx.execute(delete, &[&user]).await.map_err(refusal)? == 0 {
        return Err(NO_USER.into());
    }
    let store = Store::current().map_err(failure)?;
    let erase = store.prepare(Customer::of(user), |to| to.if_exists().erase());
    commit_with(tx, erase.map_err(failure)?).await?;
    Ok(StatusCode::ACCEPTED)
}

async fn commit_with(tx: Transaction<'_>, message: PreparedMessage) -> Result<(), Refusal> {
    let stored = tx.execute(message.sql(), &[&message.bytes()]).await;
    stored.map_err(refusal)?;
    tx.commit().await.map_err(refusal)?;
    message.wake();
    Ok(())
}

/// Connects to the database of the store. Use a pool with TLS and time-outs instead.
async fn connect() -> Result<Client, Refusal> {
    let url = var("NOEX_STORE").unwrap_or_default();
    if url.is_empty() || url.starts_with("file:") {
        let reason = "users need PostgreSQL: set NOEX_STORE=postgres://…";
        return Err((StatusCode::NOT_IMPLEMENTED, reason));
    }
    let connected = tokio_postgres::connect(&url, NoTls).await;
    let (client, connection) = connected.map_err(refusal)?;
    #[expect(clippy::disallowed_methods, reason = "the task ends with the client")]
    tokio::spawn(connection);
    Ok(client)
}

fn refusal(error: tokio_postgres::Error) -> Refusal {
    if error.code() == Some(&SqlState::UNIQUE_VIOLATION) {
        return (StatusCode::UNPROCESSABLE_ENTITY, "this address is taken");
    }
    tracing::warn!("{:#}", anyhow::Error::new(error));
    (StatusCode::INTERNAL_SERVER_ERROR, "the database has failed")
}
