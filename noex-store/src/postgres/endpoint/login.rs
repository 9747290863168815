//! Logs in at one socket, with and without TLS in the order that `sslmode` gives.

use std::convert::Infallible;
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use noex_core::task;
use noex_durable::backend::BackendError;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::tls::{Attempt, Tls};
use crate::postgres::statements::errors::describe;

/// The half of a connection that performs its IO.
pub(crate) type Transport = Connection<Socket, Stream>;

type Stream = <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream;

#[derive(Debug)]
pub(crate) struct LoginError {
    pub(crate) cause: Cause,
    pub(crate) text: String,
}

/// Ordered by how much it says about the server.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Cause {
    /// No socket was opened.
    Unreachable,
    /// For example, the server is starting, or is a standby.
    Other,
    /// The server has no free connection.
    Full,
    /// The server does not accept this user and password, at least not for this database.
    Refused,
    NoDatabase,
}

/// The TLS handshake of one attempt. It reads the files only if the server accepts TLS, as libpq
/// does, and records how far the attempt got.
#[derive(Clone)]
struct Handshake {
    tls: Arc<Tls>,
    attempt: Attempt,
    host: String,
    has_socket: Arc<AtomicBool>,
    has_begun: Arc<AtomicBool>,
}

impl LoginError {
    pub(crate) fn new(cause: Cause, text: impl fmt::Display) -> Self {
        let text = text.to_string();
        Self { cause, text }
    }
}

impl From<BackendError> for LoginError {
    fn from(error: BackendError) -> Self {
        Self::new(Cause::Other, error)
    }
}

impl From<LoginError> for BackendError {
    fn from(error: LoginError) -> Self {
        Self::Unavailable(error.text)
    }
}

/// Logs in at the one socket of `config`. `host` is the name that the certificate must have.
pub(crate) async fn log_in(
    mut config: Config,
    tls: &Arc<Tls>,
    host: &str,
) -> Result<(Client, Transport), LoginError> {
    let mut cause = Cause::Unreachable;
    let mut errors = Vec::new();
    for attempt in tls.attempts() {
        let handshake = Handshake {
            tls: Arc::clone(tls),
            attempt,
            host: host.into(),
            has_socket: Arc::default(),
            has_begun: Arc::default(),
        };
        tls.configure(&mut config, attempt);
        let error = match Box::pin(config.connect(handshake.clone())).await {
            Ok(session) => {
                attempt.warn_after(&errors, host);
                return Ok(session);
            }
            Err(error) => error,
        };

        let mut text = describe(&error);
        if let Some(rustls::Error::InvalidCertificate(refusal)) = tls_cause(&error)
            && let Some(advice) = tls.advice(attempt, refusal)
        {
            text = format!("{text}: {advice}");
        }
        cause = match error.code().map(SqlState::code) {
            _ if !handshake.has_socket.load(Ordering::Relaxed) => Cause::Unreachable,
            Some("3D000") => Cause::NoDatabase,
            Some("28000" | "28P01") => Cause::Refused,
            Some("53300") => Cause::Full,
            // PgBouncer has one code for all of its errors.
            Some("08P01") if text.contains("no more connections") => Cause::Full,
            Some("08P01") if text.contains("no such database") => Cause::NoDatabase,
            Some("08P01") if text.contains("no such") || text.contains("authentication") => {
                Cause::Refused
            }
            None if text.contains("password missing") => Cause::Refused,
            Some(_) | None => Cause::Other,
        };
        if !errors.contains(&text) {
            errors.push(text);
        }

        let lacks_tls = attempt != Attempt::Plain && !handshake.has_begun.load(Ordering::Relaxed);
        if cause == Cause::Unreachable || lacks_tls || !may_depend_on_tls(&error) {
            break;
        }
    }
    Err(LoginError::new(cause, errors.join("; then: ")))
}

/// Returns whether the handshake or the authentication has failed, and not something after them.
fn may_depend_on_tls(error: &tokio_postgres::Error) -> bool {
    if let Some(state) = error.code() {
        return state.code().starts_with("28") || *state == SqlState::PROTOCOL_VIOLATION;
    }
    // tokio-postgres reports a read-only session as `PermissionDenied`.
    let source = io_cause(error);
    error.is_closed()
        || source.is_some_and(|io_error| io_error.kind() != io::ErrorKind::PermissionDenied)
}

fn tls_cause(error: &tokio_postgres::Error) -> Option<&rustls::Error> {
    io_cause(error)?.get_ref()?.downcast_ref()
}

fn io_cause(error: &tokio_postgres::Error) -> Option<&io::Error> {
    error.source()?.downcast_ref()
}

impl MakeTlsConnect<Socket> for Handshake {
    type Stream = Stream;
    type TlsConnect = Self;
    type Error = Infallible;

    /// tokio-postgres calls this when it has opened the socket.
    fn make_tls_connect(&mut self, _host: &str) -> Result<Self, Infallible> {
        self.has_socket.store(true, Ordering::Relaxed);
        Ok(self.clone())
    }
}

impl TlsConnect<Socket> for Handshake {
    type Stream = Stream;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<Stream>> + Send>>;

    fn connect(self, socket: Socket) -> Self::Future {
        self.has_begun.store(true, Ordering::Relaxed);
        Box::pin(async move {
            let tls = self.tls;
            let attempt = self.attempt;
            let config = task::unblock(move || tls.load(attempt));
            let mut rustls = MakeRustlsConnect::new(config.await.map_err(io::Error::other)?);
            let connector = MakeTlsConnect::<Socket>::make_tls_connect(&mut rustls, &self.host);
            connector.map_err(io::Error::other)?.connect(socket).await
        })
    }
}
