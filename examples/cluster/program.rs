//! The two programs that the nodes run: this program, started with one of these arguments.

use std::error::Error;
use std::io::{self, Read};
use std::process::{self, Command};
use std::{env, thread};

use noex::observe::{Token, parse_address};
use noex::prelude::*;
use noex::store::Store;

use crate::{durable, movable};

pub(crate) const MOVABLE: &str = "--movable-node";
pub(crate) const DURABLE: &str = "--durable-node";

/// The variables of a dashboard that only reads. They take the place of `NOEX_HTTP`.
pub(crate) const PORT_VARIABLE: &str = "READ_ONLY_DASHBOARD_PORT";
pub(crate) const TOKEN_VARIABLE: &str = "READ_ONLY_DASHBOARD_TOKEN";

/// Names an emulator that runs this program, such as `qemu-aarch64`.
const EMULATOR_VARIABLE: &str = "TEST_EMULATOR";

#[noex::main]
pub(crate) async fn movable() -> Result<(), Box<dyn Error>> {
    serve_read_only_dashboard().await?;
    movable::room::Room::host(()).await?;
    Ok(movable::web::serve().await?)
}

#[noex::main]
pub(crate) async fn durable() -> Result<(), Box<dyn Error>> {
    serve_read_only_dashboard().await?;
    // A node without the store runs no rooms, but calls them.
    if Store::current().is_ok() {
        durable::room::Room::host(()).await?;
    }
    Ok(durable::web::serve().await?)
}

async fn serve_read_only_dashboard() -> Result<(), Box<dyn Error>> {
    let Ok(token) = env::var(TOKEN_VARIABLE) else {
        return Ok(());
    };
    let token = token.parse::<Token>()?.read_only();
    let address = parse_address(&env::var(PORT_VARIABLE)?)?;
    let node = Node::current().expect("`noex::main` has started it");
    node.observer().await.listen_with_token(address, token)?;
    Ok(())
}

/// Returns a command that starts this program again.
pub(crate) fn command() -> io::Result<Command> {
    let program = env::current_exe()?;
    let Some(emulator) = env::var_os(EMULATOR_VARIABLE) else {
        return Ok(Command::new(program));
    };
    let mut command = Command::new(emulator);
    command.arg(program);
    Ok(command)
}

/// The input is a pipe from the parent process. A byte takes the place of SIGTERM, which Windows
/// lacks. The pipe closes when the parent process ends, even if it is killed.
#[expect(clippy::exit, reason = "the node must not outlive its parent")]
pub(crate) fn obey_parent() {
    thread::spawn(|| {
        while io::stdin().read_exact(&mut [0]).is_ok() {
            noex::request_shutdown();
        }
        process::exit(1)
    });
}
