//! `StoredNames`: the names under which the jobs of a function are stored.

use proc_macro2::Ident;
use syn::Error;
use syn::ext::IdentExt;

use super::handler::Handler;

pub(super) struct StoredNames {
    /// The name for new jobs.
    pub(super) main: String,
    /// The function also runs the jobs that are stored under these names.
    pub(super) aliases: Vec<String>,
}

impl StoredNames {
    /// Returns the names of each of the functions of a block, from their `#[serde(…)]`.
    pub(super) fn of_all(functions: &[&Handler]) -> Vec<Self> {
        // The function's own name is an alias, because its jobs may be older than its `rename`.
        let mut taken = Vec::from_iter(functions.iter().map(|function| main_name(function)));
        let mut all = Vec::new();
        for function in functions {
            let main = main_name(function);
            let written = function.serde.written_aliases.iter().map(String::as_str);
            let mut aliases = Vec::new();
            for name in [own_name(function)]
                .into_iter()
                .chain(written.filter_map(as_function_name))
            {
                if !taken.contains(&name) {
                    taken.push(name.clone());
                    aliases.push(name);
                }
            }
            all.push(Self { main, aliases });
        }
        all
    }
}

/// Rejects a `rename` to a name that another function has: both would run each other's jobs.
pub(super) fn check_distinct(functions: &[&Handler], errors: &mut Vec<Error>) {
    for (index, function) in functions.iter().enumerate() {
        let name = main_name(function);
        if name == own_name(function) {
            continue;
        }
        let is_of_other = functions.iter().any(|other| own_name(other) == name);
        let is_repeated = functions[..index]
            .iter()
            .any(|other| main_name(other) == name);
        if is_of_other || is_repeated {
            let hint = format!(
                "another job function has the name `{name}`: change or remove this `rename`"
            );
            let rename = &function.serde.names(&function.name)[0];
            errors.push(Error::new(rename.span(), hint));
        }
    }
}

fn own_name(function: &Handler) -> String {
    function.name.unraw().to_string()
}

fn main_name(function: &Handler) -> String {
    let written = function.serde.written_rename.as_deref();
    written
        .and_then(as_function_name)
        .unwrap_or_else(|| own_name(function))
}

/// Accepts `send_mail` and `SendMail`, like the name of a cast.
fn as_function_name(written: &str) -> Option<String> {
    let name: Ident = syn::parse_str(&format!("r#{written}")).ok()?;
    let name = name.unraw().to_string();
    if !name.starts_with(char::is_uppercase) {
        return Some(name);
    }

    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    Some(snake)
}
