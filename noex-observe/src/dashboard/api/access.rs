//! Pure: `Access`, which decides whether a request may read data or perform actions.
//!
//! The token is only accepted in a header: as `Authorization: Bearer`, or in `Noex-Token`, which
//! leaves `Authorization` to a proxy. Browsers send neither of them automatically, so other sites
//! can't forge requests. A link has the token in its fragment, which a browser doesn't send.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, header};
use noex_core::setting::{clean, is_blank};
use serde::Serialize;

/// The minimum length of a token. Failed attempts are not rate-limited, so a token must be too long
/// to guess.
const TOKEN_LEN_MIN: usize = 16;

pub(super) const TOKEN_HEADER: &str = "noex-token";

/// A secret token that grants access to the dashboard. Create a `Token` by parsing a string. Only a
/// hash of the string is stored.
///
/// <span class="stab portability">Requires the `observe` feature</span>
///
/// Surrounding whitespace is ignored. A quoted token is accepted both with and without the quotes.
#[derive(Clone)]
pub struct Token {
    hashes: [blake3::Hash; 2],
    right: Right,
}

impl Token {
    /// Returns a token that can read everything, including the store, but can't perform actions.
    #[must_use]
    pub const fn read_only(self) -> Self {
        Self {
            right: Right::Read,
            ..self
        }
    }
}

/// The error returned when a string is too short to be a [`Token`], or can't be sent in an HTTP
/// header.
///
/// <span class="stab portability">Requires the `observe` feature</span>
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("must have at least 16 visible ASCII characters; try `openssl rand -hex 16`")]
#[non_exhaustive]
pub struct TokenError;

noex_core::exit_reason_from!(TokenError);

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let hash = |text: &str| {
            let is_visible = text.bytes().all(|byte| byte.is_ascii_graphic());
            if is_visible && text.len() >= TOKEN_LEN_MIN {
                Some(blake3::hash(text.as_bytes()))
            } else {
                None
            }
        };
        let hashes = match (hash(text.trim_matches(is_blank)), hash(clean(text))) {
            (Some(written), Some(cleaned)) => [written, cleaned],
            (Some(only), None) | (None, Some(only)) => [only; 2],
            (None, None) => return Err(TokenError),
        };
        Ok(Self {
            hashes,
            right: Right::Act,
        })
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(..)")
    }
}

/// What a request may do. Each right includes the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Right {
    None,
    Read,
    Act,
}

/// The access rules of one listening port.
#[derive(Debug)]
pub(crate) struct Access {
    /// Whether the port is bound to a loopback address. Checking the client's address would not be
    /// enough: behind a sidecar proxy, all clients connect from loopback.
    is_loopback: bool,
    token: Option<Token>,
}

impl Access {
    pub(crate) const fn new(bound: IpAddr, token: Option<Token>) -> Self {
        Self {
            is_loopback: bound.is_loopback(),
            token,
        }
    }

    /// Returns what a request with the token may do.
    pub(super) fn right_of_token(&self) -> Right {
        self.token.as_ref().map_or(Right::None, |token| token.right)
    }

    /// Only the token gives a right. Behind a proxy, any request can look like a local one.
    pub(super) fn right(&self, headers: &HeaderMap) -> Right {
        match &self.token {
            Some(token) if is_token_in(token, headers) => token.right,
            Some(_) | None => Right::None,
        }
    }

    /// Whether a request without the token gets the counts of `noex status`.
    pub(super) fn may_count(&self, headers: &HeaderMap) -> bool {
        self.is_loopback && is_direct(headers)
    }
}

fn is_token_in(token: &Token, headers: &HeaderMap) -> bool {
    // `blake3::Hash` is compared in constant time.
    let is_token = |offered: &[u8]| token.hashes.contains(&blake3::hash(offered));
    if let Some(authorization) = headers.get(header::AUTHORIZATION)
        && let Some(bearer) = authorization.as_bytes().strip_prefix(b"Bearer ")
        && is_token(bearer)
    {
        return true;
    }
    headers
        .get(TOKEN_HEADER)
        .is_some_and(|offered| is_token(offered.as_bytes()))
}

/// Whether a request seems to come from this machine, and not through a proxy or from another site.
fn is_direct(headers: &HeaderMap) -> bool {
    // Check the `Host` header to prevent DNS rebinding: in that attack, the request has the
    // attacker's domain as its host.
    let Some(host) = headers.get(header::HOST) else {
        return false;
    };
    let Ok(authority) = Authority::try_from(host.as_bytes()) else {
        return false;
    };
    let host = authority.host().trim_matches(['[', ']']);
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let site = headers.get("sec-fetch-site");
    let is_own_site = site.is_none_or(|site| site == "same-origin" || site == "none");
    let is_forwarded = ["forwarded", "x-forwarded-for", "x-real-ip"]
        .iter()
        .any(|name| headers.contains_key(*name));
    is_local && is_own_site && !is_forwarded
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: &str = "0123456789abcdef";

    fn access(bound: &str, token: Option<&str>) -> Access {
        let token = token.map(|token| token.parse().unwrap());
        Access::new(bound.parse().unwrap(), token)
    }

    fn headers((name, value): (&'static str, &str)) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert("host", "localhost:9464".parse().unwrap());
        headers.insert(name, value.parse().unwrap());
        headers
    }

    fn right(bound: &str, token: Option<&str>, header: (&'static str, &str)) -> Right {
        access(bound, token).right(&headers(header))
    }

    #[test]
    fn only_direct_requests_to_a_loopback_port_count_without_the_token() {
        for host in ["localhost", "127.0.0.1:1", "[::1]:1"] {
            let headers = headers(("host", host));
            assert_eq!(access("::1", Some(TOKEN)).right(&headers), Right::None);
            assert!(access("::1", Some(TOKEN)).may_count(&headers));
            assert!(!access("0.0.0.0", None).may_count(&headers));
        }
        for header in [
            ("host", "localhost.example.com"),
            ("host", "127.0.0.1.example.com"),
            ("host", ""),
            ("sec-fetch-site", "same-site"),
            ("x-forwarded-for", "10.0.0.1"),
        ] {
            let may_count = access("127.0.0.1", None).may_count(&headers(header));
            assert!(!may_count, "{header:?}");
        }
    }

    #[test]
    fn a_token_in_quotes_acts_with_and_without_them_if_it_is_long_enough() {
        let with = |token: &str, text: &str| {
            let header = ("authorization", &*format!("Bearer {text}"));
            right("0.0.0.0", Some(token), header)
        };
        let quoted = format!("\"{TOKEN}\"");
        assert_eq!(with(&format!("\u{feff}{TOKEN}\r\n"), TOKEN), Right::Act);
        assert_eq!(with(&quoted, TOKEN), Right::Act);
        assert_eq!(with(&quoted, &quoted), Right::Act);
        assert_eq!(with("'0123456789abcd'", "0123456789abcd"), Right::None);
    }

    #[test]
    fn only_the_whole_token_acts() {
        let with = |token, text| {
            right(
                "0.0.0.0",
                token,
                ("authorization", &format!("Bearer {text}")),
            )
        };
        assert_eq!(with(Some(TOKEN), TOKEN), Right::Act);
        assert_eq!(with(Some(TOKEN), &TOKEN[..15]), Right::None);
        assert_eq!(with(None, ""), Right::None);
    }
}
