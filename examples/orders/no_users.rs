//! Replaces `users.rs` without the `postgres` feature, so that the shop builds without a SQL client.

use axum::http::StatusCode;

type Refusal = (StatusCode, &'static str);

const NO_POSTGRES: Refusal = (
    StatusCode::NOT_IMPLEMENTED,
    "users need PostgreSQL: set NOEX_STORE=postgres://…, and add --features postgres",
);

pub(crate) fn create_table() -> impl Future<Output = Result<(), Refusal>> {
    std::future::ready(Err(NO_POSTGRES))
}

pub(crate) async fn sign_up() -> Refusal {
    NO_POSTGRES
}

pub(crate) async fn erase() -> Refusal {
    NO_POSTGRES
}
