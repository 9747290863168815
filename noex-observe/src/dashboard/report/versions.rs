//! `Versions`: which program a node runs, and which formats its states have.

use std::sync::OnceLock;

use noex_core::LocalNode;
use noex_core::setting::{clean, variable};
use noex_gen_server::versions::Catalog;
use serde::{Deserialize, Serialize};

use super::names::cut;

const FORMATS_MAX: usize = 64;

/// The name and the version of the package that contains `#[noex::main]`.
static PACKAGE: OnceLock<(&str, &str)> = OnceLock::new();

/// Sets the name and the version of this program, if cargo has built it. `#[noex::main]` calls it.
pub fn name_program(package: Option<(&'static str, &'static str)>) {
    if let Some(package) = package {
        PACKAGE.get_or_init(|| package);
    }
}

/// What an operator compares between the nodes during a deployment.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Versions {
    noex: String,
    /// The name and the version of the program, as far as they are known.
    pub(crate) program: Option<String>,
    /// Sorted by kind.
    formats: Vec<Format>,
}

/// The format of the states of a movable or durable server.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Format {
    /// The protocol name of the server.
    kind: String,
    format: u32,
    /// Lower than `format` if the server has a migration to an older format.
    writes: u32,
}

impl Versions {
    pub(crate) fn of(node: &LocalNode) -> Self {
        let formats = Catalog::entries(node).into_iter().filter_map(|entry| {
            Some(Format {
                format: entry.format?,
                writes: entry.written_format,
                kind: cut(entry.protocol),
            })
        });
        Self {
            noex: env!("CARGO_PKG_VERSION").to_owned(),
            program: program(),
            formats: formats.take(FORMATS_MAX).collect(),
        }
    }
}

pub(crate) fn program_version() -> Option<String> {
    // A label is no reason to refuse to run, so a value that is not text counts as missing.
    match variable("NOEX_PROGRAM_VERSION").unwrap_or(None) {
        Some(given) => Some(clean(&given).to_owned()),
        None => PACKAGE.get().map(|(_, version)| (*version).to_owned()),
    }
}

/// Returns the version in the `program` of a node, as [`program_version`] returns it there.
pub(crate) fn version_of(program: Option<&str>) -> &str {
    let program = program.unwrap_or("unknown");
    let version = match PACKAGE.get() {
        Some((name, _)) => program.strip_prefix(&format!("{name} ")),
        None => None,
    };
    version.unwrap_or(program)
}

fn program() -> Option<String> {
    let version = program_version()?;
    match PACKAGE.get() {
        Some((name, _)) => Some(cut(&format!("{name} {version}"))),
        None => Some(cut(&version)),
    }
}
