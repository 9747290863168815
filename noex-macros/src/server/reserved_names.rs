//! The names that a call or a cast can't have, because `GenServer`, or a type that refers to a
//! server, already has a function with this name.

use syn::{Error, Ident};

/// The methods of `ServerRef` and of the other types that refer to a server, such as `Global`.
/// `server.ended()` always calls the method of `ServerRef`, even if the server has a call with the
/// name `ended`.
const ADDRESS_METHODS: [&str; 9] = [
    "call",
    "cast",
    "cast_wait",
    "clone",
    "ended",
    "inspect",
    "pid",
    "stop",
    "wait_for_holder",
];

/// The functions of `GenServer`. If a server had a handler with the name `start`,
/// `Counter::start(40)` would call the handler.
const SERVER_FUNCTIONS: [&str; 10] = [
    "at",
    "call",
    "call_many",
    "call_name",
    "cast",
    "cast_many",
    "cast_wait",
    "start",
    "start_link",
    "stop",
];

/// Rejects the name of a call or a cast if it is reserved.
pub(super) fn check(name: &Ident) -> syn::Result<()> {
    let is_in = |names: &[&str]| names.iter().any(|reserved| name == reserved);
    let clash = if is_in(&ADDRESS_METHODS) {
        format!("`server.{name}()` is already a method of every `ServerRef`")
    } else if is_in(&SERVER_FUNCTIONS) {
        format!("`{name}` is already a function of every `GenServer`")
    } else {
        return Ok(());
    };
    let hint = format!("{clash}: choose another name for this message");
    Err(Error::new(name.span(), hint))
}

/// Rejects the name of a handler if `Entity` or `EntityRef` has a function with this name.
pub(super) fn check_for_entity(name: &Ident) -> syn::Result<()> {
    if ["host", "locate", "of", "shared"]
        .iter()
        .all(|reserved| name != reserved)
    {
        return Ok(());
    }
    let hint = format!("`{name}` is already a function of every entity: choose another name");
    Err(Error::new(name.span(), hint))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use quote::ToTokens;
    use syn::{ImplItem, Item, Signature, TraitItem};

    use super::{ADDRESS_METHODS, SERVER_FUNCTIONS};
    use crate::server::owned_type::last_segment;

    const ADDRESSES: [&str; 4] = ["ServerRef", "At", "Global", "ProtocolRef"];

    /// Returns the items of all files in a folder of the workspace.
    fn items(folder: &Path) -> Vec<Item> {
        let entries = fs::read_dir(folder).expect("the folder is readable");
        let paths = entries.map(|entry| entry.expect("the folder is readable").path());
        let items = paths.flat_map(|path| match path.extension() {
            None => items(&path),
            Some(extension) if extension == "rs" => {
                let text = fs::read_to_string(&path).expect("the file is readable");
                syn::parse_file(&text).expect("the file is valid").items
            }
            Some(_) => Vec::new(),
        });
        items.collect()
    }

    fn workspace() -> Vec<Item> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let folders = ["noex-gen-server/src", "noex-registry/src"];
        let items = folders.map(|folder| items(&root.join(folder)));
        items.into_iter().flatten().collect()
    }

    fn sorted(signatures: impl Iterator<Item = Signature>) -> BTreeSet<String> {
        signatures
            .map(|signature| signature.ident.to_string())
            .collect()
    }

    #[test]
    fn all_public_methods_of_addresses_are_reserved() {
        let blocks = workspace().into_iter().filter_map(|item| match item {
            Item::Impl(block) if block.trait_.is_none() => Some(block),
            _ => None,
        });
        let blocks = blocks.filter(|block| {
            last_segment(&block.self_ty).is_some_and(|(name, _)| ADDRESSES.contains(&name.as_str()))
        });
        let methods = blocks.flat_map(|block| block.items).filter_map(|item| {
            let ImplItem::Fn(method) = item else {
                return None;
            };
            let is_public = method.vis.to_token_stream().to_string() == "pub";
            if is_public && method.sig.receiver().is_some() {
                Some(method.sig)
            } else {
                None
            }
        });
        let mut names = sorted(methods);
        // `clone` is a method of the trait `Clone`, which is always in scope.
        names.insert("clone".to_owned());
        // Only `ProtocolRef` has it, and a protocol's reference prefers a message with that name.
        assert!(names.remove("has_ended"));
        assert_eq!(names, ADDRESS_METHODS.map(str::to_owned).into());
    }

    #[test]
    fn all_functions_of_servers_that_users_call_are_reserved() {
        let functions = workspace().into_iter().flat_map(|item| match item {
            Item::Trait(item) if item.ident == "GenServer" => item.items,
            _ => Vec::new(),
        });
        let functions = functions.filter_map(|item| match item {
            TraitItem::Fn(function) if function.default.is_some() => Some(function.sig),
            _ => None,
        });
        // Functions without arguments, such as `protocol`, are not reserved: a server can override
        // them, but users don't call them. Those that begin with `__` are hidden.
        let called = functions
            .filter(|function| !function.ident.to_string().starts_with("__"))
            .filter(|function| function.receiver().is_none() && !function.inputs.is_empty());
        assert_eq!(sorted(called), SERVER_FUNCTIONS.map(str::to_owned).into());
    }
}
