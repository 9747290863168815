//! `noex top` and `noex status`: commands that show the state of a running cluster in the terminal.
//!
//! Both commands query the HTTP API of one node, as the dashboard does. They don't join the
//! cluster, so they don't need the cluster secret.

mod client;
mod moment;
mod format;
mod listing;
mod status;
mod screen;
mod top;

use std::env;
use std::error::Error;
use std::process::ExitCode;

use client::Client;
use noex_core::setting::variable;

const USAGE: &str = "\
Usage: noex top [ADDRESS]              nodes, processes and supervision trees, live
       noex status [--json] [ADDRESS]  nodes and problems, once

ADDRESS is the HTTP port of any node, as PORT or HOST:PORT. The default is NOEX_HTTP, or 9464.
If the node needs a token, set NOEX_HTTP_TOKEN.

`status` exits with 0 if nothing has failed, with 1 if something has, and with 2 if it can't tell.";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    run(&arguments).unwrap_or_else(|error| {
        eprintln!("noex: {error}");
        ExitCode::from(2)
    })
}

fn run(arguments: &[String]) -> Result<ExitCode, Box<dyn Error>> {
    let (flags, words): (Vec<_>, Vec<_>) = arguments
        .iter()
        .map(String::as_str)
        .partition(|it| it.starts_with('-'));
    let default = variable("NOEX_HTTP")?;
    let address = words
        .get(1)
        .copied()
        .or(default.as_deref())
        .unwrap_or("9464");
    let client = Client::new(address, variable("NOEX_HTTP_TOKEN")?.as_deref());
    match (&words[..], &flags[..]) {
        (["top"] | ["top", _], []) => top::run(client).map(|()| ExitCode::SUCCESS),
        (["status"] | ["status", _], []) => status::run(&client, status::text),
        (["status"] | ["status", _], ["--json"]) => status::run(&client, status::json),
        (_, ["-h" | "--help"]) => {
            println!("{USAGE}");
            Ok(ExitCode::SUCCESS)
        }
        _ => Err(format!("expected one of these commands\n\n{USAGE}").into()),
    }
}
