//! Logs in at one socket, with and without TLS in the order that `sslmode` gives.

use std::convert::Infallible;
use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fmt, io};

use noex_core::id::Creation;
use noex_core::task;
use noex_durable::backend::BackendError;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::{AsyncMessage, Client, Config, Connection, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::negotiation::Negotiation;
use super::rewriter::Rewriter;
use super::stream::{Stream, Wire};
use super::tls::{Attempt, Tls};
use crate::postgres::statements::errors::describe;

/// The half of a connection that performs its IO.
pub(crate) enum Transport {
    /// tokio-postgres has opened the socket.
    Standard(Connection<Socket, Stream>),
    #[cfg(unix)]
    Unix(Connection<Stream, tokio_postgres::tls::NoTlsStream>),
}

#[derive(Debug, Clone)]
pub(crate) struct LoginError {
    pub(crate) cause: Cause,
    pub(crate) text: String,
}

/// Ordered by how much it says about the server.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Cause {
    /// No socket was opened.
    Unreachable,
    /// For example, the server is starting.
    Other,
    /// The server accepts no writes, as a standby doesn't.
    ReadOnly,
    /// The server has no free connection.
    Full,
    /// The server does not accept this user and password, at least not for this database. Or one
    /// side does not accept the certificate of the other.
    Refused,
    NoDatabase,
}

/// The TLS handshake of one attempt. It reads the files only if the server accepts TLS, as libpq
/// does, and records how far the attempt got.
#[derive(Clone)]
struct Handshake {
    tls: Arc<Tls>,
    host: String,
    /// This is set if the connection gets a [`Rewriter`].
    negotiation: Option<Negotiation>,
    has_socket: Arc<AtomicBool>,
    has_begun: Arc<AtomicBool>,
}

impl Transport {
    /// Performs the IO until the server sends a notice. Returns `None` when the connection has ended,
    /// which fails all its requests.
    pub(crate) async fn next_message(&mut self) -> Option<AsyncMessage> {
        let next = poll_fn(|cx| match self {
            Self::Standard(connection) => connection.poll_message(cx),
            #[cfg(unix)]
            Self::Unix(connection) => connection.poll_message(cx),
        });
        next.await?.ok()
    }

    /// Performs the IO until the connection ends.
    pub(crate) async fn run(&mut self) {
        while self.next_message().await.is_some() {}
    }
}

impl Cause {
    /// Classifies the error of a login that has opened its socket.
    pub(super) fn of(error: &tokio_postgres::Error) -> Self {
        let text = describe(error);
        match error.code().map(SqlState::code) {
            Some("3D000") => Self::NoDatabase,
            // The last code is for a user without the privilege `CONNECT`.
            Some("28000" | "28P01" | "42501") => Self::Refused,
            Some("53300") => Self::Full,
            // PgBouncer has one code for all of its errors.
            Some("08P01") if text.contains("no more connections") => Self::Full,
            Some("08P01") if text.contains("client connections exceeded") => Self::Full,
            Some("08P01") if text.contains("no such database") => Self::NoDatabase,
            Some("08P01") if text.contains("no such") || text.contains("authentication") => {
                Self::Refused
            }
            None if text.contains("password missing") => Self::Refused,
            None if text.contains("does not allow writes") => Self::ReadOnly,
            None if tls_cause(error).is_some_and(is_about_certificate) => Self::Refused,
            Some(_) | None => Self::Other,
        }
    }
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
/// With `rewrites`, the connection gets a [`Rewriter`].
pub(crate) async fn log_in(
    config: Config,
    tls: &Arc<Tls>,
    host: &str,
    rewrites: bool,
) -> Result<(Client, Transport), LoginError> {
    let mut cause = Cause::Unreachable;
    let mut errors = Vec::new();
    for &attempt in tls.attempts() {
        let mut config = config.clone();
        tls.configure(&mut config, attempt);
        let negotiation = if rewrites {
            Some(Negotiation::take_over(&mut config))
        } else {
            None
        };
        let handshake = Handshake {
            tls: Arc::clone(tls),
            host: host.into(),
            negotiation,
            has_socket: Arc::default(),
            has_begun: Arc::default(),
        };
        let error = match Box::pin(config.connect(handshake.clone())).await {
            Ok((client, connection)) => {
                attempt.warn_after(&errors, host);
                return Ok((client, Transport::Standard(connection)));
            }
            Err(error) => error,
        };

        let mut text = describe(&error);
        if let Some(rustls::Error::InvalidCertificate(refusal)) = tls_cause(&error)
            && let Some(advice) = tls.advice(refusal)
        {
            text = format!("{text}: {advice}");
        }
        cause = if handshake.has_socket.load(Ordering::Relaxed) {
            Cause::of(&error)
        } else {
            Cause::Unreachable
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

/// Returns `true` if either side has rejected the certificate of the other.
fn is_about_certificate(error: &rustls::Error) -> bool {
    use rustls::AlertDescription as Alert;
    matches!(
        error,
        rustls::Error::InvalidCertificate(_)
            | rustls::Error::AlertReceived(
                Alert::BadCertificate
                    | Alert::CertificateExpired
                    | Alert::CertificateRevoked
                    | Alert::UnknownCA
            )
    )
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

    fn connect(self, mut socket: Socket) -> Self::Future {
        Box::pin(async move {
            let mut rewriter = None;
            if let Some(negotiation) = self.negotiation {
                rewriter = Some(Rewriter::new(Creation::random().bits()));
                if !negotiation.run(&mut socket).await? {
                    return Ok(Stream::new(Wire::Plain(socket), rewriter));
                }
            }

            self.has_begun.store(true, Ordering::Relaxed);
            let tls = self.tls;
            let config = task::unblock(move || tls.load());
            let mut rustls = MakeRustlsConnect::new(config.await.map_err(io::Error::other)?);
            let connector = MakeTlsConnect::<Socket>::make_tls_connect(&mut rustls, &self.host);
            let socket = connector.map_err(io::Error::other)?.connect(socket).await?;
            Ok(Stream::new(Wire::Encrypted(Box::new(socket)), rewriter))
        })
    }
}
