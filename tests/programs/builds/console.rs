//! Answers the commands on standard input, one line for each.

use std::error::Error;
use std::io::stdin;

use noex::prelude::*;
use tokio::sync::mpsc;

pub(crate) type Outcome<T> = Result<T, Box<dyn Error>>;

pub(crate) fn argument() -> String {
    std::env::args().nth(1).unwrap_or_default()
}

/// Prints `ok` first, and then `ok ANSWER` or `error TEXT` for each command. Returns when the input
/// is closed, which also happens if the test is killed.
pub(crate) async fn serve(obey: impl AsyncFn(&[&str]) -> Outcome<String>) -> Outcome<()> {
    let (tx, mut lines) = mpsc::channel(1);
    // A panic closes the channel, which ends the program.
    std::thread::spawn(move || {
        for line in stdin().lines().map_while(Result::ok) {
            let _is_stopping = tx.blocking_send(line);
        }
    });

    println!("ok ");
    loop {
        let line = tokio::select! {
            () = shutdown_signal() => None,
            line = lines.recv() => line,
        };
        let Some(line) = line else {
            return Ok(());
        };
        match obey(&Vec::from_iter(line.split(' '))).await {
            Ok(answer) => println!("ok {answer}"),
            Err(error) => println!("error {error}"),
        }
    }
}

pub(crate) fn unknown() -> Outcome<String> {
    Err("unknown command".into())
}
