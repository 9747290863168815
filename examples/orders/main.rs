//! A shop whose orders reserve stock, charge a card and send a mail. Each card is charged once or
//! not at all, whenever the program is killed. Its data is in the file `orders.redb`.
//!
//! Run the shop and a stub of a payment provider, each in a terminal of its own. The provider fails
//! each fourth request, and allows five at once.
//!
//! ```sh
//! cargo run --example orders
//! cargo run --example orders_provider
//! ```
//!
//! Place an order, and watch it become `paid`. Try the cards `declined` and `bounced` too, or stop
//! one of the programs for a while.
//!
//! ```sh
//! curl -X PUT localhost:3000/orders/1 \
//!     --json '{"product": "tea", "count": 2, "card": "good", "email": "ann@example.com"}'
//! curl localhost:3000/orders/1
//! curl localhost:3000/products/tea
//! curl localhost:3000/sales
//! ```
//!
//! Users need PostgreSQL; with a file, sign-up and erasure answer 501. For a cluster, start more
//! nodes in the same way, each with an `HTTP_ADDR` of its own. `PROVIDER_ADDR` moves the provider.
//!
//! ```sh
//! NOEX_STORE=postgres://user@localhost/shop cargo run --example orders --features postgres
//! ```
//!
//! Sign up, which answers with the user's id, or with 422 if the address is taken. A moment later,
//! the user has a bonus and can order. Then erase the user.
//!
//! ```sh
//! curl localhost:3000/users --json '{"email": "bob@example.com"}'
//! curl localhost:3000/users/1
//! curl -X PUT localhost:3000/orders/2 --json \
//!     '{"product": "tea", "count": 1, "card": "good", "email": "bob@example.com", "user": 1}'
//! curl -X DELETE localhost:3000/users/1
//! ```
//!
//! That removes the row, the customer, and the card and address in each order with this `user`. A
//! checkout or a mail that is under way keeps its copy until it ends, so discard parked jobs.
//!
//! There is no login: check the user in each route, and the signature of the webhook.

mod customer;
mod http;
mod mail;
mod order;
mod product;
mod sales;
#[cfg_attr(not(feature = "postgres"), path = "no_users.rs")]
mod users;

use std::env::var;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use noex::HttpStatus;
use noex::prelude::*;
use noex::store::Store;
use tokio::net::TcpListener;

use crate::customer::{Account, Customer, CustomerClient};
use crate::order::{Basket, Order, OrderClient, Status};
use crate::product::{Product, ProductClient};
use crate::sales::{SHOP, Sales, SalesClient};

const NO_ORDER: StatusCode = StatusCode::NOT_FOUND;
const NO_USER: StatusCode = StatusCode::NOT_FOUND;

type Answer<T> = Result<Json<T>, StatusCode>;

#[noex::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::current().ok_or("no node")?;
    // The node already has a store if `NOEX_STORE` is set.
    if Store::of(&node).is_err() {
        node.open_store("file:orders.redb").await?;
    }
    let provider = var("PROVIDER_ADDR").unwrap_or_else(|_| "127.0.0.1:3100".into());
    Product::host(()).await?;
    Sales::host(()).await?;
    Order::host(provider.parse()?).await?;
    Customer::host(()).await?;
    if let Err((_, reason)) = users::create_table().await {
        tracing::info!(reason, "running without the table of users");
    }

    let routes = Router::new()
        .route("/orders/{number}", get(status).put(place))
        .route("/orders/{number}/payment", post(webhook))
        .route("/products/{name}", get(stock))
        .route("/sales", get(sales))
        .route("/users", post(users::sign_up))
        .route("/users/{user}", get(account).delete(users::erase));
    let addr = var("HTTP_ADDR").unwrap_or_else(|_| "127.0.0.1:3000".into());
    let listener = TcpListener::bind(addr).await?;
    tracing::info!(addr = %listener.local_addr()?, "serving requests");
    axum::serve(listener, routes)
        .with_graceful_shutdown(shutdown_signal())
        .await?;
    Ok(())
}

/// Answers when the order and its job are stored. The client can repeat the request. The number is
/// its idempotency key, so another basket gets status 422.
async fn place(Path(number): Path<u64>, Json(basket): Json<Basket>) -> Answer<Status> {
    // The customer learns of the order first, so that an erasure can't miss it.
    if let Some(user) = basket.user {
        let reply = Customer::of(user).add_order(number).if_exists().await;
        reply.map_err(failure)?.ok_or(NO_USER)?;
    }
    let status = Order::of(number).place(basket).await.map_err(failure)?;
    status.map(Json).ok_or(StatusCode::UNPROCESSABLE_ENTITY)
}

async fn status(Path(number): Path<u64>) -> Answer<Status> {
    let reply = Order::of(number).status().if_exists().await;
    reply.map_err(failure)?.map(Json).ok_or(NO_ORDER)
}

/// The provider repeats this request until it gets status 200.
async fn webhook(Path(number): Path<u64>, Json(is_paid): Json<bool>) -> Answer<()> {
    let reply = Order::of(number).settle(is_paid).if_exists().await;
    reply.map_err(failure)?.map(Json).ok_or(NO_ORDER)
}

async fn stock(Path(name): Path<String>) -> Answer<u32> {
    Product::of(name).left().await.map(Json).map_err(failure)
}

async fn sales() -> Answer<u64> {
    Sales::of(SHOP).cents().await.map(Json).map_err(failure)
}

async fn account(Path(user): Path<i64>) -> Answer<Account> {
    let reply = Customer::of(user).account().if_exists().await;
    reply.map_err(failure)?.map(Json).ok_or(NO_USER)
}

fn failure(error: impl HttpStatus) -> StatusCode {
    if !error.is_overload() {
        tracing::warn!("{error}");
    }
    StatusCode::from_u16(error.http_status()).expect("the status is valid")
}
