//! `StoredNames`: the names under which the jobs of a function are stored.

use proc_macro2::Ident;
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
        let own = Vec::from_iter(functions.iter().map(|one| one.name.unraw().to_string()));
        let renamed = Vec::from_iter(functions.iter().zip(&own).map(|(function, own)| {
            let written = function.serde.written_rename.as_deref();
            let name = written.and_then(as_function_name);
            name.unwrap_or_else(|| own.clone())
        }));

        // Released programs can have a `rename` that clashes, because it only named the arguments.
        let is_own = |(index, name): (usize, &String)| {
            let is_of_other = own.contains(name) && own[index] != *name;
            !is_of_other && !renamed[..index].contains(name)
        };
        let are_distinct = renamed.iter().enumerate().all(is_own);
        let mains = if are_distinct { renamed } else { own.clone() };

        // A program that had a `rename` all along has stored its jobs under the function's own
        // name.
        let mut taken = mains.clone();
        let mut all = Vec::new();
        for ((function, own), main) in functions.iter().zip(own).zip(mains) {
            let written = function.serde.written_aliases.iter().map(String::as_str);
            let mut aliases = Vec::new();
            for name in [own]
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
