//! `Access`: how the user gets into the dashboards.

use std::env;
use std::io::{Error, IsTerminal, Result, stdout};
use std::process::Command;

use noex::observe::Token;
use noex::prelude::*;

use crate::program;

/// A single node prints a link by itself. These nodes log to files and are restarted, so this
/// program generates one token for all of them.
pub(crate) enum Access {
    /// The user's `NOEX_HTTP_TOKEN`, which is never printed.
    Configured(String),
    /// A token that only reads, and is only printed to a terminal.
    Generated(String),
    None,
}

impl Access {
    pub(crate) fn choose() -> Result<Self> {
        let configured = env::var("NOEX_HTTP_TOKEN").unwrap_or_default();
        if !configured.trim().is_empty() {
            if let Err(error) = configured.parse::<Token>() {
                return Err(Error::other(format!("NOEX_HTTP_TOKEN {error}")));
            }
            Ok(Self::Configured(configured))
        } else if stdout().is_terminal() {
            let digits = Secret::generate().expose().chars().take(32).collect();
            Ok(Self::Generated(digits))
        } else {
            Ok(Self::None)
        }
    }

    /// Lets the node that `command` starts serve its dashboard on `port`.
    pub(crate) fn configure(&self, command: &mut Command, port: u16) {
        let port = port.to_string();
        match self {
            Self::Configured(token) => command.env("NOEX_HTTP", port).env("NOEX_HTTP_TOKEN", token),
            Self::Generated(token) => command
                .env(program::PORT_VARIABLE, port)
                .env(program::TOKEN_VARIABLE, token),
            Self::None => command.env("NOEX_HTTP", port),
        };
    }

    /// Prints the addresses of the dashboards on `ports`, and how to sign in.
    pub(crate) fn print(&self, ports: &[u16]) {
        let link = match self {
            Self::Generated(token) => format!("/#/?token={token}"),
            Self::Configured(_) | Self::None => String::new(),
        };
        for port in ports {
            println!("   dashboard: http://localhost:{port}{link}");
        }
        match self {
            Self::Configured(_) => println!("              (sign in with your NOEX_HTTP_TOKEN)"),
            Self::Generated(_) => {}
            Self::None => println!("              (to sign in, run this with NOEX_HTTP_TOKEN)"),
        }
    }
}
