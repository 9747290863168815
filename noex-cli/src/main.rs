//! The program `noex`: shows the state of a running cluster in the terminal, and works on stores.
//!
//! `top`, `status`, `share` and `children` use the HTTP API of one node, as the dashboard does.
//! They don't join the cluster, so they don't need its secret. `store` opens the stores themselves.
//!
//! This crate may know the HTTP API of a node, the commands of `noex-store`, and the rows and tools
//! of `noex-durable`. It does not know the protocol between nodes, or the types of a user.
//! For `new`, it has the text of a project in `template/`.

#![cfg_attr(
    not(unix),
    expect(dead_code, reason = "only `top` shows processes and trees")
)]

mod commands;
mod arguments;
mod message_filter;
mod text;
mod output;
mod address;
mod http;
mod client;
mod moment;
mod format;
mod listing;
mod status;
mod remainder;
mod share_survey;
mod share;
mod children;
#[cfg(unix)]
mod screen;
#[cfg(unix)]
mod top;
mod store;
mod states;
mod server;
mod messages;
mod jobs;
mod dossier;
mod change;
mod deletion;
mod retirement;
mod shapes;
mod stored_children;
mod job_settings;
mod json;
mod project;

use std::env;
use std::error::Error;
use std::io::{Write, stderr};
use std::process::ExitCode;

use address::DEFAULT_PORT;
use arguments::Task;
use client::Client;
use noex_core::setting::variable;

fn main() -> ExitCode {
    run().unwrap_or_else(|error| {
        let error = text::harmless(&error.to_string());
        let _the_exit_code_tells = writeln!(stderr(), "noex: {error}");
        ExitCode::from(2)
    })
}

fn run() -> Result<ExitCode, Box<dyn Error>> {
    let mut given = Vec::from_iter(env::args_os());
    arguments::join_percent_sign(&mut given);
    arguments::add_default_store(&mut given)?;
    noex_store::show_progress();

    match arguments::parse(&given)? {
        Task::Print(text) => output::print_line(text.trim_end())?,
        #[cfg(unix)]
        Task::Top { address } => top::run(client(address)?)?,
        #[cfg(not(unix))]
        Task::Top { .. } => {
            return Err("`top` needs Unix; use `noex status` or the dashboard".into());
        }
        Task::Status {
            address,
            is_json,
            fails_on_jobs,
        } => {
            let render = if is_json { status::json } else { status::text };
            return status::run(&client(address)?, render, fails_on_jobs);
        }
        Task::Share { address, order } => return share::run(&client(address)?, &order),
        Task::Children {
            address,
            store,
            supervisor,
            terminated,
        } => {
            return match (store, terminated) {
                (None, None) => children::list(&client(address)?, &supervisor),
                (None, Some(id)) => children::terminate(&client(address)?, &supervisor, &id),
                (Some(store), None) => stored_children::list(&store, &supervisor),
                (Some(store), Some(id)) => stored_children::terminate(&store, &supervisor, &id),
            };
        }
        Task::List { store, kind } => return states::list(&store, kind),
        Task::Show { store, kind, key } => {
            return match key {
                Some(key) => server::show(&store, &kind, &key),
                None => states::show(&store, &kind),
            };
        }
        Task::Dossier { store, kind, key } => return dossier::show(&store, &kind, &key),
        Task::Delete {
            store,
            kind,
            key,
            is_confirmed,
        } => {
            return match key {
                Some(key) => deletion::run(&store, &kind, &key, is_confirmed),
                None => retirement::run(&store, &kind, is_confirmed),
            };
        }
        Task::Timers {
            store,
            kind,
            within,
        } => return messages::timers(&store, kind.as_deref(), within),
        Task::Shapes { store, kind } => return shapes::list(&store, kind.as_deref()),
        Task::Accept { store, kind, id } => return shapes::accept(&store, &kind, &id),
        Task::Usage { store } => return states::usage(&store),
        Task::JobGroups {
            store,
            query,
            is_by_error,
        } => return jobs::groups(&store, &query, is_by_error),
        Task::Log { store, kind, key } => return server::log(&store, &kind, &key),
        Task::Parked { store, kind } => return messages::parked(&store, kind.as_deref()),
        Task::Messages { store, query } => return messages::list(&store, &query),
        Task::JobCounts { store } => return jobs::count(&store),
        Task::Jobs { store, query } => return jobs::list(&store, &query),
        Task::Change { store, change } => return change::run(&store, &change),
        Task::Adjust { store, change } => return job_settings::change(&store, &change),
        Task::Settings { store } => return job_settings::list(&store),
        Task::Copy { from, to } => {
            store::run(async |report| noex_store::copy(&from, &to, report).await)?;
        }
        Task::Backup { from, to } => {
            store::run(async |report| noex_store::backup(&from, &to, report).await)?;
        }
        Task::Migrate {
            store,
            roles,
            is_dry_run,
        } => store::migrate(&store, &roles, is_dry_run)?,
        Task::New(project) => output::print_line(&project.create()?)?,
        Task::KeepPrimary { store } => return store::keep_primary(&store),
        Task::Patches { store, are_on } => store::set_patches(&store, are_on)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn client(address: Option<String>) -> Result<Client, Box<dyn Error>> {
    let address = address.or(variable("NOEX_HTTP")?);
    let token = variable("NOEX_HTTP_TOKEN")?;
    let address = address.unwrap_or_else(|| DEFAULT_PORT.to_string());
    Ok(Client::new(address.parse()?, token.as_deref())?)
}
