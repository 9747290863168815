//! Reads a service from `~/.pg_service.conf` or `pg_service.conf`.

use std::env;
use std::path::PathBuf;

use super::{files, names};

/// Where Debian, Red Hat and PostgreSQL's own build have the file for all users.
const SYSTEM_FOLDERS: [&str; 3] = ["/etc/postgresql-common", "/etc", "/usr/local/pgsql/etc"];

type Options = Vec<(&'static str, String)>;

/// Returns the options of `service` from the first file that has it.
pub(super) fn options(service: &str) -> Result<Options, String> {
    let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
    let own = variable("PGSERVICEFILE")
        .map(PathBuf::from)
        .or_else(|| Some(files::home()?.join(".pg_service.conf")).filter(|path| path.exists()));
    let folders = match variable("PGSYSCONFDIR") {
        Some(folder) => vec![PathBuf::from(folder)],
        None => SYSTEM_FOLDERS.map(PathBuf::from).into(),
    };
    let mut shared = folders.iter().map(|folder| folder.join("pg_service.conf"));
    for path in own.into_iter().chain(shared.find(|path| path.exists())) {
        let text = files::read(&path).map_err(|error| error.to_string());
        let found = text.and_then(|text| section(&String::from_utf8_lossy(&text), service));
        if let Some(options) = found.map_err(|error| format!("service file {path:?}: {error}"))? {
            return Ok(options);
        }
    }
    Err(format!(
        "service (PGSERVICE): no service file defines {service:?}"
    ))
}

/// Errors give only the number of the line, because it can contain a password.
fn section(text: &str, service: &str) -> Result<Option<Options>, String> {
    let header = format!("[{service}]");
    let mut lines = text.lines().map(str::trim_ascii).zip(1_usize..);
    if !lines.any(|(line, _)| line.starts_with(&header)) {
        return Ok(None);
    }

    let mut options = Vec::new();
    for (line, number) in lines {
        if line.starts_with('[') {
            break;
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let option = line.split_once('=');
        match option.and_then(|(name, value)| Some((names::find(name)?, value))) {
            Some(("service", _)) => return Err(format!("line {number}: services can't be nested")),
            Some((keyword, value)) => options.push((keyword, value.into())),
            None if line.starts_with("ldap") => {
                return Err(format!("line {number}: ldap is not supported"));
            }
            None => return Err(format!("line {number}: expected a known `keyword=value`")),
        }
    }
    Ok(Some(options))
}
