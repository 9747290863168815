//! Pure: splits an address into its options.
//!
//! Errors quote nothing, because any part of a malformed address can be a part of its password.

use percent_encoding::percent_decode_str;

pub(super) const ESCAPE: &str = "in a URL, write `@` as %40, `?` as %3F, `&` as %26 and `/` as %2F \
    within a name or password; in `keyword=value`, put a value with blanks in single quotes";

type Options = Vec<(String, String)>;

/// Returns the names and values of a URL or of a string of `keyword=value`, in their order.
pub(super) fn options(address: &str) -> Result<Options, String> {
    let options = match address.split_once("://") {
        Some(("postgres" | "postgresql", rest)) => url(rest),
        Some(_) | None => pairs(address),
    };
    match options {
        Some(options) if options.iter().all(|(_, value)| !value.contains('\0')) => Ok(options),
        Some(_) | None => Err(format!("the address is malformed; {ESCAPE}")),
    }
}

/// Reads `user:password@host:port,host:port/dbname?name=value&name=value`. Each part is optional.
fn url(text: &str) -> Option<Options> {
    let (login, rest) = split_login(text);
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    // What follows the first `@` may be the rest of the password. It must not become the name of a
    // host or database, which are logged.
    if rest.contains("password=") || (rest.contains('@') && login.contains(':')) {
        return None;
    }

    let (authority, dbname) = rest.split_once('/').unwrap_or((rest, ""));
    let hosts = authority.split(',').map(host_and_port);
    let (hosts, ports): (Vec<&str>, Vec<&str>) = hosts.collect::<Option<_>>()?;
    let hosts = hosts.join(",");
    let ports = ports.join(",");
    let parts = [
        ("user", user),
        ("password", password),
        ("host", &*hosts),
        ("port", &*ports),
        ("dbname", dbname),
    ];

    let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let mut options = Vec::new();
    for (name, value) in parts {
        if !value.is_empty() {
            options.push((name.to_owned(), decode(value)));
        }
    }
    for option in query.split('&') {
        if !option.is_empty() {
            let (name, value) = option.split_once('=')?;
            options.push((decode(name), decode(value)));
        }
    }
    Some(options)
}

/// Splits at the `@` that ends the user name and password. Unlike libpq, this accepts a `/` in the
/// password, which passwords in Base64 often have.
fn split_login(text: &str) -> (&str, &str) {
    let is_login = |login: &str| match login.split_once('/') {
        Some((start, _)) => start.contains(':') && !login.contains('?'),
        None => !login.contains("password="),
    };
    match text.split_once('@') {
        Some((login, rest)) if is_login(login) => (login, rest),
        Some(_) | None => ("", text),
    }
}

fn host_and_port(text: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = text.strip_prefix('[') else {
        return Some(text.split_once(':').unwrap_or((text, "")));
    };
    match bracketed.split_once(']')? {
        ("", _) => None,
        (host, "") => Some((host, "")),
        (host, rest) => Some((host, rest.strip_prefix(':')?)),
    }
}

/// Reads `name=value name = 'a value'`.
fn pairs(text: &str) -> Option<Options> {
    let mut options = Vec::new();
    let mut rest = text.trim_ascii_start();
    while !rest.is_empty() {
        let (name, after) = rest.split_once('=')?;
        let (value, after) = value(after.trim_ascii_start())?;
        options.push((name.trim_ascii_end().into(), value));
        rest = after.trim_ascii_start();
    }
    Some(options)
}

/// Returns the value at the start of `text`, and what follows it.
fn value(text: &str) -> Option<(String, &str)> {
    let quoted = text.strip_prefix('\'');
    let mut value = String::new();
    let mut rest = quoted.unwrap_or(text).chars();
    loop {
        match (rest.next(), quoted) {
            (Some('\\'), _) => value.extend(rest.next()),
            (Some('\''), Some(_)) | (None, None) => break,
            (Some(blank), None) if blank.is_ascii_whitespace() => break,
            (Some(other), _) => value.push(other),
            (None, Some(_)) => return None,
        }
    }
    Some((value, rest.as_str()))
}
