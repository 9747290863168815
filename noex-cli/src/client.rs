//! `Client`: reads JSON from the HTTP port of a node.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use noex_core::setting::{clean, is_blank};
use serde::de::DeserializeOwned;
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_SIZE_MAX: u64 = 64 << 20;

pub(crate) struct Client {
    address: String,
    /// The token without the blanks around it.
    token: Option<String>,
}

/// Why a request failed. The messages never quote the response, because it could contain terminal
/// escape sequences.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("no answer from {0}: {1}; does a node run there with NOEX_HTTP?")]
    Unreachable(String, io::Error),
    #[error("access denied: set NOEX_HTTP_TOKEN to the token of the node")]
    Denied,
    #[error("unexpected response from {0}: it may not be a noex node, or may run another version")]
    Unexpected(String),
}

impl Client {
    pub(crate) fn new(address: &str, token: Option<&str>) -> Self {
        let address = clean(address).to_ascii_lowercase();
        let address = match address.parse::<u16>() {
            Ok(port) => format!("127.0.0.1:{port}"),
            Err(_has_host) => address
                .trim_start_matches("http://")
                .trim_end_matches('/')
                .to_owned(),
        };
        Self {
            address,
            token: token.map(|it| it.trim_matches(is_blank).to_owned()),
        }
    }

    /// Requests `/api/{route}` and decodes the JSON response. All strings in the result are
    /// sanitized, so they are safe to print to a terminal.
    pub(crate) fn fetch<T: DeserializeOwned>(&self, route: &str) -> Result<T, FetchError> {
        let token = self.token.as_deref();
        match self.fetch_with(route, token) {
            // Quotes around the token are a part of it on some nodes, and not on others.
            Err(FetchError::Denied) if token.map(clean) != token => {
                self.fetch_with(route, token.map(clean))
            }
            result => result,
        }
    }

    fn fetch_with<T: DeserializeOwned>(
        &self,
        route: &str,
        token: Option<&str>,
    ) -> Result<T, FetchError> {
        let response = self
            .exchange(route, token)
            .map_err(|it| FetchError::Unreachable(self.address.clone(), it))?;
        let unexpected = || FetchError::Unexpected(self.address.clone());
        let (head, body) = response.split_once("\r\n\r\n").ok_or_else(unexpected)?;
        match head.split(' ').nth(1) {
            Some("200") => parse(body).ok_or_else(unexpected),
            Some("401") => Err(FetchError::Denied),
            _ => Err(unexpected()),
        }
    }

    /// Sends a GET request and returns the raw response. Uses HTTP/1.0, so that the response simply
    /// ends when the connection closes.
    fn exchange(&self, route: &str, token: Option<&str>) -> io::Result<String> {
        let address = &self.address;
        let authorization = token.map(|it| format!("Authorization: Bearer {it}\r\n"));
        let authorization = authorization.unwrap_or_default();
        let mut stream = Err(io::ErrorKind::AddrNotAvailable.into());
        for addr in address.to_socket_addrs()? {
            stream = stream.or_else(|_| TcpStream::connect_timeout(&addr, TIMEOUT));
        }
        let mut stream = stream?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let request =
            format!("GET /api/{route} HTTP/1.0\r\nHost: {address}\r\n{authorization}\r\n");
        stream.write_all(request.as_bytes())?;
        io::read_to_string(stream.take(RESPONSE_SIZE_MAX)).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
            _ => error,
        })
    }
}

/// Percent-encodes a value for a query string.
pub(crate) fn escape(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02x}")).collect()
}

fn parse<T: DeserializeOwned>(json: &str) -> Option<T> {
    let mut value = serde_json::from_str(json).ok()?;
    sanitize(&mut value);
    serde_json::from_value(value).ok()
}

/// Replaces control characters (except line breaks) and bidirectional formatting characters with
/// `?` in all strings. Names, states and exit reasons can contain untrusted input, which must not
/// control the terminal.
fn sanitize(value: &mut Value) {
    let is_unsafe = |it: char| {
        it.is_control() && it != '\n'
            || matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    match value {
        Value::String(text) => *text = text.replace(is_unsafe, "?"),
        Value::Array(values) => values.iter_mut().for_each(sanitize),
        Value::Object(fields) => fields.values_mut().for_each(sanitize),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
