//! Pure: `Address`, the HTTP port of a node, or the URL of a proxy in front of it.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use noex_core::setting::{clean, is_malformed_ipv4};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

pub(crate) const DEFAULT_PORT: u16 = 9464;

/// The ASCII characters that can't be in the path of a request.
const NOT_IN_PATH: &AsciiSet = &CONTROLS.add(b' ').add(b'<').add(b'>').add(b'`');

/// It is displayed without the user and the password.
pub(crate) struct Address {
    pub(crate) is_https: bool,
    /// A name or an IP address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The value of the header `Host`.
    pub(crate) authority: String,
    /// The path of the dashboard, without the last `/`.
    pub(crate) prefix: String,
    /// The user and the password, encoded for basic authentication.
    pub(crate) credentials: Option<String>,
}

/// It does not quote the address, which can contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "the address is not valid: write PORT, HOST:PORT or http[s]://[USER:PASSWORD@]HOST[:PORT]\
     [/PATH]; a port is at most 65535, and an IP address looks like 10.0.0.1 or [::1]; in a \
     password, write / ? # % as %2F %3F %23 %25"
)]
pub(crate) struct AddressError;

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let text = clean(text);
        if let Ok(port) = text.parse::<u16>() {
            return format!("127.0.0.1:{port}").parse();
        }

        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let (is_https, default_port) = match &*scheme.to_ascii_lowercase() {
            "" => (false, DEFAULT_PORT),
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err(AddressError),
        };

        let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let (user, authority) = match authority.rsplit_once('@') {
            Some((user, authority)) => (Some(user), authority),
            None => (None, authority),
        };
        let authority = authority.to_ascii_lowercase();
        let (host, port) = split_port(&authority).ok_or(AddressError)?;

        Ok(Self {
            is_https,
            host: host.to_owned(),
            port: port.unwrap_or(default_port),
            prefix: prefix(rest).ok_or(AddressError)?,
            credentials: user.map(credentials),
            authority,
        })
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https://" } else { "" };
        write!(f, "{scheme}{}{}", self.authority, self.prefix)
    }
}

fn split_port(authority: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) = match authority.strip_prefix('[') {
        Some(rest) => rest.split_once(']')?,
        None => authority.split_at(authority.rfind(':').unwrap_or(authority.len())),
    };
    let port = match port {
        "" => None,
        _ => Some(port.strip_prefix(':')?.parse().ok()?),
    };
    if !is_host(host) {
        return None;
    }
    Some((host, port))
}

/// Whether `host` is a name or a plain IP address. Any other number would lead to a machine that the
/// user has not meant, which would get the token.
fn is_host(host: &str) -> bool {
    let is_allowed = |symbol: char| symbol.is_ascii_alphanumeric() || ".-_:%".contains(symbol);
    if host.is_empty() || !host.chars().all(is_allowed) {
        return false;
    }
    if host.contains([':', '%']) {
        let (ip, _zone) = host.split_once('%').unwrap_or((host, ""));
        return ip.parse::<Ipv6Addr>().is_ok();
    }
    !is_malformed_ipv4(host)
}

/// Returns the path in `rest`. The URL of a page can be pasted, so its fragment is ignored.
fn prefix(rest: &str) -> Option<String> {
    let (path, fragment) = rest.split_once('#').unwrap_or((rest, ""));
    let (view, _query) = fragment.split_once('?').unwrap_or((fragment, ""));
    // An `@` here ends a password that contains `/` or `#`, so the parsed host is part of it.
    if path.contains(['@', '?']) || view.contains('@') {
        return None;
    }
    Some(utf8_percent_encode(path.trim_end_matches('/'), NOT_IN_PATH).to_string())
}

fn credentials(user: &str) -> String {
    let mut bytes: Vec<u8> = percent_decode_str(user).collect();
    if !user.contains(':') {
        bytes.push(b':');
    }
    STANDARD.encode(bytes)
}

// These tests only parse. If they ran the program, a failure would connect to a stranger.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_numeric_host_that_is_not_a_plain_address_is_refused() {
        for host in [
            "99999",
            "65536",
            "127.1",
            "10.0.1",
            "010.0.0.1",
            "10.0.0.256",
            "10.0.0.1.9464",
            "10.0.0.1.",
            "0X7f000001",
            "10.0.0.0xa",
            "[99999]",
            "99999%1",
            "[1:2]",
        ] {
            for form in ["HOST", "HOST:9464", "https://ann:secret@HOST/noex"] {
                let text = form.replace("HOST", host);
                assert!(text.parse::<Address>().is_err(), "{text}");
            }
        }
        for text in ["9464/", "http://9464", "9464:9464", "::1"] {
            assert!(text.parse::<Address>().is_err(), "{text}");
        }
    }

    #[test]
    fn ports_names_and_plain_addresses_are_accepted() {
        for (text, host, port) in [
            ("65535", "127.0.0.1", 65535),
            ("10.0.0.1", "10.0.0.1", DEFAULT_PORT),
            ("[::1]:1", "::1", 1),
            ("[fe80::1%eth0]:1", "fe80::1%eth0", 1),
            ("3f2a9c:1", "3f2a9c", 1),
            ("web.1:1", "web.1", 1),
            ("https://10.0.0.1.example", "10.0.0.1.example", 443),
        ] {
            let address: Address = text.parse().unwrap();
            assert_eq!((&*address.host, address.port), (host, port));
        }
    }
}
