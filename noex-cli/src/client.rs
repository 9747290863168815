//! `Client`: reads JSON from the HTTP port of a node, directly or through a proxy.

use std::io;

use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, HOST, WWW_AUTHENTICATE};
use hyper::{Method, Request, Response};
use noex_core::setting::{clean, is_blank};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio_rustls::TlsConnector;

use crate::address::Address;
use crate::http::{self, ExchangeError};
use crate::text::harmless;

pub(crate) struct Client {
    address: Address,
    tls: Option<TlsConnector>,
    /// The token without the blanks around it.
    token: Option<String>,
}

/// Why a request failed. The messages never quote the request, which contains secrets, or the
/// response, which could repeat them. The exception is a node's reason to refuse an action.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("the request is not valid: {0}; check the address and NOEX_HTTP_TOKEN")]
    Request(hyper::http::Error),
    #[error("no answer from {0}: {1}; does a node run there with NOEX_HTTP?")]
    Unreachable(String, io::Error),
    #[error("TLS with {0} failed: {1}; for a private CA, set SSL_CERT_FILE to its PEM file")]
    Tls(String, String),
    #[error("access denied: set NOEX_HTTP_TOKEN to the token of the node")]
    Denied,
    #[error(
        "the proxy at {0} needs a valid user and password: write them into the address, as in \
         https://USER:PASSWORD@HOST"
    )]
    DeniedByProxy(String),
    #[error("{0} answers with the status {1}: {hint}", hint = hint(*.1))]
    Status(String, u16),
    #[error("unexpected response from {0}: it may not be a noex node, or may run another version")]
    Unexpected(String),
    #[error("{0}")]
    Refused(String),
}

impl Client {
    pub(crate) fn new(address: Address, token: Option<&str>) -> Result<Self, String> {
        let tls = if address.is_https {
            Some(http::tls()?)
        } else {
            None
        };
        Ok(Self {
            tls,
            address,
            token: token.map(|token| token.trim_matches(is_blank).to_owned()),
        })
    }

    /// Requests `/api/{route}` and decodes the JSON response. All strings in the result are
    /// sanitized, so they are safe to print to a terminal.
    pub(crate) fn fetch<T: DeserializeOwned>(&self, route: &str) -> Result<T, FetchError> {
        self.send(&Method::GET, route)
    }

    /// Like [`fetch`](Self::fetch), with any method.
    pub(crate) fn send<T: DeserializeOwned>(
        &self,
        method: &Method,
        route: &str,
    ) -> Result<T, FetchError> {
        let body = self.body_of(method, route)?;
        parse(&body).ok_or_else(|| self.unexpected())
    }

    /// Like [`fetch`](Self::fetch), but the caller must escape the strings that it prints.
    pub(crate) fn fetch_verbatim<T: DeserializeOwned>(&self, route: &str) -> Result<T, FetchError> {
        let body = self.body_of(&Method::GET, route)?;
        serde_json::from_slice(&body).map_err(|_quotes_the_response| self.unexpected())
    }

    fn unexpected(&self) -> FetchError {
        FetchError::Unexpected(self.address.to_string())
    }

    fn body_of(&self, method: &Method, route: &str) -> Result<Vec<u8>, FetchError> {
        let token = self.token.as_deref();
        // Quotes around the token are a part of it on some nodes, and not on others. The more likely
        // form goes first, because a node on loopback answers a wrong token with its counts.
        match self.send_with(method, route, token.map(clean)) {
            Err(FetchError::Denied) if token.map(clean) != token => {
                self.send_with(method, route, token)
            }
            result => result,
        }
    }

    fn send_with(
        &self,
        method: &Method,
        route: &str,
        token: Option<&str>,
    ) -> Result<Vec<u8>, FetchError> {
        let shown = self.address.to_string();
        let mut request = self.request(route, token).map_err(FetchError::Request)?;
        if method != Method::GET {
            *request.method_mut() = method.clone();
            // Some proxies refuse a POST without a length.
            request.headers_mut().insert(CONTENT_LENGTH, 0_u16.into());
        }
        let response = match http::exchange(&self.address, self.tls.as_ref(), request) {
            Ok(response) => response,
            Err(ExchangeError::Io(error)) => return Err(FetchError::Unreachable(shown, error)),
            Err(ExchangeError::Tls(error)) => {
                return Err(FetchError::Tls(shown, harmless(&error.to_string())));
            }
            Err(ExchangeError::Invalid) => return Err(FetchError::Unexpected(shown)),
        };
        let challenge = challenge(&response);
        match response.status().as_u16() {
            200 => Ok(response.into_body()),
            401 | 403 if challenge == b"bearer" => Err(FetchError::Denied),
            401 if challenge.starts_with(b"basic") => Err(FetchError::DeniedByProxy(shown)),
            422 if route.starts_with("share?") || route.starts_with("children") => {
                let cause = String::from_utf8_lossy(response.body());
                Err(FetchError::Refused(harmless(cause.trim())))
            }
            status => Err(FetchError::Status(shown, status)),
        }
    }

    fn request(
        &self,
        route: &str,
        token: Option<&str>,
    ) -> hyper::http::Result<Request<Empty<Bytes>>> {
        let address = &self.address;
        let request = Request::get(format!("{}/api/{route}", address.prefix))
            .header(HOST, &address.authority)
            .header(CONNECTION, "close");
        let request = match (&address.credentials, token) {
            (None, None) => request,
            (None, Some(token)) => request.header(AUTHORIZATION, format!("Bearer {token}")),
            (Some(user), None) => request.header(AUTHORIZATION, format!("Basic {user}")),
            (Some(user), Some(token)) => request
                .header(AUTHORIZATION, format!("Basic {user}"))
                .header("noex-token", token),
        };
        request.body(Empty::new())
    }
}

/// Percent-encodes a value for a query string.
pub(crate) fn escape(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// Returns the header that says how to authenticate, in lower case. It is empty if there is none.
fn challenge(response: &Response<Vec<u8>>) -> Vec<u8> {
    match response.headers().get(WWW_AUTHENTICATE) {
        Some(header) => header.as_bytes().to_ascii_lowercase(),
        None => Vec::new(),
    }
}

const fn hint(status: u16) -> &'static str {
    match status {
        300..400 => "redirects are not followed; check https, the host and the path",
        400 => "check whether the address needs https://",
        401 | 403 => "a proxy refuses the request",
        404 => "check the port, and the path of the dashboard",
        502..=504 => "the proxy gets no answer from the node",
        _ => "it may not be a noex node",
    }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Option<T> {
    let mut value = serde_json::from_slice(json).ok()?;
    sanitize(&mut value);
    serde_json::from_value(value).ok()
}

/// Makes all strings harmless. Names, states and exit reasons can contain untrusted input, which
/// must not control the terminal.
fn sanitize(value: &mut Value) {
    match value {
        Value::String(text) => *text = harmless(text),
        Value::Array(values) => values.iter_mut().for_each(sanitize),
        Value::Object(fields) => fields.values_mut().for_each(sanitize),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
