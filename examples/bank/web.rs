//! The HTTP routes. They work in the same way on every node, wherever an account runs.

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{get, post};
use axum::{Json, Router};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::Store;

use crate::account::{Account, AccountClient, Balance, Entry, TooPoor};

const PAGE_SIZE: usize = 20;

type Failure = (StatusCode, String);
type Answer<T> = Result<Json<T>, Failure>;

#[derive(Deserialize)]
struct Deposit {
    cents: u32,
}

#[derive(Deserialize)]
struct Transfer {
    to: u64,
    cents: u32,
}

#[derive(Deserialize)]
struct Page {
    before: Option<u64>,
    after: Option<u64>,
}

pub(crate) fn routes(store: Store) -> Router {
    Router::new()
        .route("/accounts", get(accounts))
        .route("/accounts/{id}", get(balance))
        .route("/accounts/{id}/deposits", post(deposit))
        .route("/accounts/{id}/transfers", post(transfer))
        .route("/accounts/{id}/history", get(history))
        .with_state(store)
}

/// A call creates its entity, so the first deposit opens the account.
async fn deposit(
    Path(id): Path<u64>,
    headers: HeaderMap,
    Json(Deposit { cents }): Json<Deposit>,
) -> Answer<Balance> {
    let key = idempotency_key(&headers)?;
    let balance = Account::of(id).deposit(cents).id(key).detailed().await;
    balance.map(Json).map_err(failure)
}

/// With an id, a call is repeated after a crash, and a repeat gets the reply of the first call.
async fn transfer(
    Path(id): Path<u64>,
    headers: HeaderMap,
    Json(Transfer { to, cents }): Json<Transfer>,
) -> Answer<Balance> {
    let key = idempotency_key(&headers)?;
    // The money would open the receiver's account.
    find(to).await?;
    let account = Account::of(id);
    let send = account.send(to, cents).id(key).if_exists();
    match send.detailed().await.map_err(failure)? {
        Some(Ok(balance)) => Ok(Json(balance)),
        // Not 409, which tells a client with an `Idempotency-Key` to repeat its request.
        Some(Err(TooPoor)) => Err((StatusCode::PAYMENT_REQUIRED, "too little money".into())),
        None => Err(unknown(id)),
    }
}

async fn balance(Path(id): Path<u64>) -> Answer<Balance> {
    find(id).await.map(Json)
}

async fn history(
    State(store): State<Store>,
    Path(id): Path<u64>,
    Query(page): Query<Page>,
) -> Answer<Vec<(u64, Entry)>> {
    find(id).await?;
    let before = page.before.unwrap_or(u64::MAX);
    let entries = store.log::<Account>(id).before(before, PAGE_SIZE).await;
    entries.map(Json).map_err(failure)
}

/// Reads the views from the store, and starts no account.
async fn accounts(State(store): State<Store>, Query(page): Query<Page>) -> Answer<Vec<Balance>> {
    let views = store.views::<Account>(page.after).await;
    let views = views.map_err(failure)?;
    Ok(Json(views.into_iter().map(|(_id, view)| view).collect()))
}

/// `if_exists` does not create the account, and `once` repeats the call after a crash.
async fn find(id: u64) -> Result<Balance, Failure> {
    let account = Account::of(id);
    let balance = account.balance().once().if_exists().detailed().await;
    balance.map_err(failure)?.ok_or_else(|| unknown(id))
}

/// The standard form of the key has quotes, which many clients leave out.
fn idempotency_key(headers: &HeaderMap) -> Result<&str, Failure> {
    let header = headers.get("idempotency-key");
    let key = header.and_then(|header| header.to_str().ok());
    match key.unwrap_or_default().trim_matches('"') {
        "" => Err((StatusCode::BAD_REQUEST, "no Idempotency-Key".into())),
        key => Ok(key),
    }
}

/// The text of the error is only for the log, because it can name a node.
fn failure(error: impl HttpStatus) -> Failure {
    if !error.is_overload() {
        tracing::warn!("{error}");
    }
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, status.to_string())
}

fn unknown(id: u64) -> Failure {
    (StatusCode::NOT_FOUND, format!("no account {id}"))
}
