//! `noex children`: lists the dynamic children of a distributed supervisor, or terminates one.

use std::error::Error;
use std::io::{Write, stderr};
use std::process::ExitCode;

use clap::{Arg, Command};
use hyper::Method;
use serde::{Deserialize, Serialize};

use crate::client::{Client, escape};
use crate::json;
use crate::output::print_line;

const HELP: &str = "\
Prints one line of JSON per child, starting with the children that are not running. `crashes` is
the number of nodes that went down right after starting the child. A child whose `init` has taken
5 s or more has the state `starting`, and `starting_seconds`.
This command requires NOEX_HTTP_TOKEN.
--terminate does not delete the stored state of a durable child.

Exit status: 0 on success, 1 if no child has this ID, 2 if the request fails or is not confirmed.";

const PENDING: &str = "the termination is not confirmed yet: the child is still stopping, or a \
    node or the store is slow; it is safe to run this command again";

#[derive(Serialize, Deserialize)]
struct Child {
    id: String,
    state: String,
    crashes: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    starting_seconds: Option<u64>,
    node: Option<String>,
    pid: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Termination {
    Terminated,
    NotFound,
    Pending,
}

pub(crate) fn command(address: &Arg) -> Command {
    Command::new("children")
        .about("List the dynamic children of a distributed supervisor, or terminate one")
        .args([
            Arg::new("SUPERVISOR")
                .required(true)
                .help("The name of the supervisor"),
            address.clone(),
            Arg::new("terminate")
                .long("terminate")
                .value_name("ID")
                .allow_hyphen_values(true)
                .help("Stop this child and remove it permanently"),
            Arg::new("store")
                .long("store")
                .value_name("STORE")
                .conflicts_with("ADDRESS")
                .help("For a stopped cluster: use the list in this store instead of a node"),
        ])
        .after_help(HELP)
}

pub(crate) fn list(client: &Client, supervisor: &str) -> Result<ExitCode, Box<dyn Error>> {
    let route = format!("children?supervisor={}", escape(supervisor));
    // An id must stay exact, so that it can be terminated. JSON escapes make it safe to print.
    let children: Vec<Child> = client.fetch_verbatim(&route)?;
    for child in children {
        print_json(&child)?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn terminate(
    client: &Client,
    supervisor: &str,
    id: &str,
) -> Result<ExitCode, Box<dyn Error>> {
    let route = format!(
        "children/terminate?supervisor={}&id={}",
        escape(supervisor),
        escape(id)
    );
    match client.send(&Method::POST, &route)? {
        Termination::Terminated => {
            print_line(&format!("{id:?} is terminated"))?;
            Ok(ExitCode::SUCCESS)
        }
        Termination::NotFound => not_found(supervisor, id),
        Termination::Pending => Err(PENDING.into()),
    }
}

pub(crate) fn not_found(supervisor: &str, id: &str) -> Result<ExitCode, Box<dyn Error>> {
    writeln!(
        stderr(),
        "noex: {supervisor:?} has no child with the id {id:?}"
    )?;
    Ok(ExitCode::FAILURE)
}

pub(crate) fn print_json(child: &impl Serialize) -> Result<(), Box<dyn Error>> {
    let mut line = Vec::new();
    json::write_line(&mut line, child)?;
    Ok(print_line(String::from_utf8(line)?.trim_end())?)
}
