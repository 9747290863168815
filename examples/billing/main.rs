//! Subscriptions with a trial, which charge each period at most once, also through a crash. A stub
//! plays the payment provider.
//!
//! Run `NOEX_STORE=file:billing.redb cargo run --example billing`, and in another terminal:
//!
//! ```sh
//! one=localhost:3000/subscriptions/1
//! curl -X PUT $one --json '{"card": "good", "cents": 900, "period_seconds": 10}'
//! curl $one                                  # the status, which is "trial" for one period
//! curl $one/payments                         # the outcome of each try
//! curl localhost:3000/provider/1             # the periods that the provider has charged
//! curl -X PUT $one/card --json '"declined"'  # is tried four times, and the subscription lapses
//! curl -X POST $one/cancel
//! ```
//!
//! With the card `flaky`, the provider loses every second reply, and the job retries.
//!
//! `kill -9` the program at any time, and start it again: it charges the periods that have begun
//! since. In a cluster, the other nodes continue. Start them as `examples/bank/README.md` does.
//!
//! There is no login: check the user in each route, and take the plan from your price list.

mod provider;
mod subscription;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get, post, put};
use axum::{BoxError, Json, Router};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;

use crate::provider::{Ledger, LedgerClient, Provider};
use crate::subscription::{Payment, Plan, Status, Subscription, SubscriptionClient};

type Failure = (StatusCode, String);

#[noex::main]
async fn main() -> Result<(), BoxError> {
    Ledger::host(()).await?;
    Subscription::host(Provider).await?;

    let routes = Router::new()
        .route("/subscriptions/{id}", put(subscribe).get(status))
        .route("/subscriptions/{id}/card", put(change_card))
        .route("/subscriptions/{id}/cancel", post(cancel))
        .route("/subscriptions/{id}/payments", get(payments))
        .route("/provider/{id}", get(charged_periods));
    let addr = std::env::var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

/// The client can repeat this request, like all the others.
async fn subscribe(Path(id): Path<u64>, Json(plan): Json<Plan>) -> Result<(), Failure> {
    if Subscription::of(id)
        .subscribe(plan)
        .await
        .map_err(failure)?
    {
        Ok(())
    } else {
        Err((StatusCode::CONFLICT, "this id is in use".into()))
    }
}

async fn status(Path(id): Path<u64>) -> Result<Json<Status>, Failure> {
    found(Subscription::of(id).status().if_exists().await).map(Json)
}

async fn change_card(Path(id): Path<u64>, Json(card): Json<String>) -> Result<(), Failure> {
    found(Subscription::of(id).change_card(card).if_exists().await)
}

async fn cancel(Path(id): Path<u64>) -> Result<(), Failure> {
    found(Subscription::of(id).cancel().if_exists().await)
}

/// Returns the last 100 payments, the newest one first.
async fn payments(Path(id): Path<u64>) -> Result<Json<Vec<Payment>>, Failure> {
    let log = Store::current().map_err(failure)?.log::<Subscription>(id);
    let entries = log.before(u64::MAX, 100).await.map_err(failure)?;
    Ok(Json(entries.into_iter().map(|(_, entry)| entry).collect()))
}

async fn charged_periods(Path(id): Path<u64>) -> Result<Json<Vec<u32>>, Failure> {
    let periods = Ledger::of(id).periods().if_exists().await;
    Ok(Json(periods.map_err(failure)?.unwrap_or_default()))
}

fn found<T>(reply: Result<Option<T>, CallError>) -> Result<T, Failure> {
    let reply = reply.map_err(failure)?;
    reply.ok_or_else(|| (StatusCode::NOT_FOUND, "no such subscription".into()))
}

fn failure(error: impl HttpStatus) -> Failure {
    let status = StatusCode::from_u16(error.http_status()).expect("the status is valid");
    (status, error.to_string())
}
