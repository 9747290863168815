//! The smallest HTTP client that can talk to the auction.

use std::io::{Error, Result, Write, read_to_string};
use std::net::{Ipv4Addr, TcpStream};

use crate::node::TIMEOUT;

/// Sends a request such as `GET /readyz`, and returns the status and the body of the response.
pub(crate) fn request(port: u16, request: &str, body: &str) -> Result<(u16, String)> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let length = body.len();
    let headers = format!("content-type: application/json\r\ncontent-length: {length}");
    // With HTTP/1.0, the response has no chunks and ends with the connection.
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;
    parse(&read_to_string(stream)?).ok_or_else(|| Error::other("not an HTTP response"))
}

fn parse(response: &str) -> Option<(u16, String)> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some((status, body.to_owned()))
}
