//! Runs a command in a new network namespace, in which every packet to 127.0.0.1 is delayed.
//!
//! ```text
//! delayed-link MICROSECONDS COMMAND [ARGUMENT…]
//! ```
//!
//! Many kernels of virtual machines lack `tc netem`. So the packets are routed into a TUN device,
//! and this program writes each one back after the delay. TCP sees a real round-trip time, but each
//! packet is also copied twice and waits for this program to wake up, so the delay is a minimum.

mod line;
mod namespace;

use std::process::{Command, ExitCode};
use std::time::Duration;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [delay, program, arguments @ ..] = &arguments[..] else {
        eprintln!("usage: delayed-link MICROSECONDS COMMAND [ARGUMENT…]");
        return ExitCode::from(2);
    };
    let delay = Duration::from_micros(delay.parse().expect("the delay is a number"));
    let device = match namespace::enter() {
        Ok(device) => device,
        Err(error) => {
            eprintln!("cannot create a network namespace with a TUN device: {error}");
            return ExitCode::FAILURE;
        }
    };
    std::thread::spawn(move || {
        let Err(error) = line::forward(device, delay);
        eprintln!("the delayed link has failed: {error}");
        std::process::exit(1);
    });
    let status = Command::new(program).args(arguments).status();
    if status.expect("the command starts").success() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}
