//! The smallest HTTP client that this example needs. Use a real one, such as `reqwest`.

use std::io::{Error, Result};
use std::net::SocketAddr;

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Sends `body` with an idempotency `key`, and returns the status of the response.
pub(crate) async fn post(addr: SocketAddr, path: &str, key: &str, body: &Value) -> Result<u16> {
    let body = body.to_string();
    let length = body.len();
    // With HTTP/1.0, the response ends with the connection.
    let request = format!(
        "POST {path} HTTP/1.0\r\nidempotency-key: \"{key}\"\r\n\
         content-type: application/json\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    let mut stream = TcpStream::connect(addr).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let status = response.split(' ').nth(1).unwrap_or_default();
    status.parse().map_err(Error::other)
}
