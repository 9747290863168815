//! The remote baselines: raw tokio, with all callers on one TCP connection.
//! `--variant` selects one of them:
//!
//! - `tcp-mux`: no encryption.
//! - `tcp-mux+noise`: the same frames in Noise records.
//! - `tcp-mux+noise+yield`: the writer also yields once before it writes, to collect more frames.

mod client;
mod frame;
mod noise;
mod reader;
mod writer;

use client::Client;
use harness::{arg, remote_main};

fn main() {
    match arg("--variant").as_deref().unwrap_or("tcp-mux") {
        "tcp-mux" => remote_main::<Client<false, false>>(),
        "tcp-mux+noise" => remote_main::<Client<true, false>>(),
        "tcp-mux+noise+yield" => remote_main::<Client<true, true>>(),
        other => panic!("unknown variant: {other}"),
    }
}
