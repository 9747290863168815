//! The link that lets a developer read a dashboard that has no configured token.

use std::io::{IsTerminal, Write, stderr};
use std::net::SocketAddr;

use noex_cluster::Secret;

use super::access::Token;

/// With 128 bits, the link fits into one line of a terminal.
const TOKEN_DIGITS: usize = 32;

/// Generates a read-only token for the port at `address`, and prints a link with it.
///
/// Returns `None` unless the port is on loopback and standard error is a terminal. The link is not
/// a log line, because logs are collected and kept.
pub(crate) fn print_link(address: SocketAddr) -> Option<Token> {
    if !address.ip().is_loopback() || !stderr().is_terminal() {
        return None;
    }
    let secret = Secret::generate();
    let text = String::from_iter(secret.expose().chars().take(TOKEN_DIGITS));
    let token: Token = text.parse().expect("the digits are visible, and enough");
    let lines = format!("To read the dashboard, open\n    http://{address}/#/?token={text}\n");
    // If the terminal is gone, the token would be of no use.
    stderr().write_all(lines.as_bytes()).ok()?;
    Some(token.read_only())
}
