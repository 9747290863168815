//! Pure: `Warnings`, the differences between two versions that fail no run, but may be mistakes.
//!
//! Dropping a field or an argument can be intentional, so it causes a timeline entry and a warning
//! instead of failing the run. A renamed field with a default looks like an added field to the old
//! version, and like a removed field to the new version. Recognizing the rename takes runs in both
//! directions.

use std::fmt;

use noex_core::sorted::SortedMap;
use noex_gen_server::versions::DroppedFields;

use super::rules::Version;

/// Each difference has the path or the error with which it was first seen.
#[derive(Debug, Clone, Default)]
pub(super) struct Warnings(SortedMap<Difference, String>);

/// Its text is the name by which a test allows it. That has the version, so that an allowance for an
/// added field does not hide the renaming of this field in a later release.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Difference {
    DroppedField {
        server: String,
        by: Version,
        field: String,
    },
    DroppedArgument {
        handler: String,
        by: Version,
        argument: String,
    },
    SkippedValue {
        group: String,
    },
    /// A protocol or a job function.
    OnlyIn {
        name: String,
        version: Version,
    },
}

/// A field of one server that a version drops.
struct Dropped<'a> {
    difference: &'a Difference,
    by: Version,
    field: &'a str,
    path: &'a str,
}

impl Warnings {
    pub(super) fn add_field(&mut self, server: &str, by: Version, path: &str) {
        let difference = Difference::DroppedField {
            server: server.into(),
            by,
            field: DroppedFields::field_of(path).into(),
        };
        self.add(difference, path);
    }

    pub(super) fn add_argument(&mut self, handler: &str, by: Version, argument: &str) {
        let difference = Difference::DroppedArgument {
            handler: handler.into(),
            by,
            argument: argument.into(),
        };
        self.add(difference, "");
    }

    pub(super) fn add_skipped_value(&mut self, group: &str, error: &str) {
        let group = group.into();
        self.add(Difference::SkippedValue { group }, error);
    }

    pub(super) fn add_only_in(&mut self, name: &str, version: Version) {
        let name = name.into();
        self.add(Difference::OnlyIn { name, version }, "");
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (difference, detail) in &other.0 {
            self.add(difference.clone(), detail);
        }
    }

    /// Removes the differences with these `names`.
    pub(super) fn allow(&mut self, names: &[String]) {
        self.0
            .retain(|difference, _| !names.contains(&difference.to_string()));
    }

    pub(super) fn texts(&self) -> Vec<String> {
        let mut fields = SortedMap::<&str, Vec<Dropped<'_>>>::new();
        let mut others = Vec::new();
        for (difference, detail) in &self.0 {
            let text = match difference {
                Difference::DroppedField { server, by, field } => {
                    fields.entry(server).or_default().push(Dropped {
                        difference,
                        by: *by,
                        field,
                        path: detail,
                    });
                    continue;
                }
                Difference::DroppedArgument {
                    handler,
                    by,
                    argument,
                } => of_argument(handler, *by, argument),
                Difference::SkippedValue { group } => {
                    format!("A value of the group {group:?} is skipped: {detail}.")
                }
                Difference::OnlyIn { name, version } => format!(
                    "Only the {} version has run {name:?}. Compare the `protocol` of this server, \
                     or the name of this job function.",
                    version.name()
                ),
            };
            others.push(text + &allowance(&[difference]));
        }

        let mut texts = Vec::new();
        for (server, dropped) in &fields {
            texts.extend(of_fields(server, dropped));
        }
        texts.extend(others);
        texts
    }

    fn add(&mut self, difference: Difference, detail: &str) {
        self.0.entry(difference).or_insert_with(|| detail.into());
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::DroppedField { server, by, field } => {
                write!(f, "{} drops {server}.{field}", by.name())
            }
            Self::DroppedArgument {
                handler,
                by,
                argument,
            } => write!(f, "{} drops {handler}({argument})", by.name()),
            Self::SkippedValue { group } => write!(f, "{group} skips a value"),
            Self::OnlyIn { name, version } => write!(f, "only {} runs {name}", version.name()),
        }
    }
}

/// Returns the warnings about the `dropped` fields of one server.
fn of_fields(server: &str, dropped: &[Dropped<'_>]) -> Vec<String> {
    let mut texts = Vec::new();
    let mut by_old = Vec::new();
    let mut by_new = Vec::new();
    for one in dropped {
        let is_twin = |other: &&Dropped<'_>| other.by != one.by && other.path == one.path;
        match (one.by, dropped.iter().find(is_twin)) {
            (Version::Old, None) => by_old.push(one),
            (Version::New, None) => by_new.push(one),
            (Version::Old, Some(twin)) => texts.push(format!(
                "Both versions store `{}` of {server}, but don't load it as it was stored.{}",
                one.path,
                allowance(&[one.difference, twin.difference])
            )),
            (Version::New, Some(_)) => {}
        }
    }

    if !by_old.is_empty() && !by_new.is_empty() {
        texts.push(of_renamed(server, &by_old, &by_new));
        return texts;
    }
    for one in by_old {
        texts.push(format!(
            "The old version drops `{}` of {server} with its next write. If the field was renamed, \
             keep its old name with `#[serde(rename)]`. If it is new and must not get lost, raise \
             `format`, add both `#[migrate(from)]` and `#[migrate(to)]`, and leave the field at its \
             default until the next release.{}",
            one.path,
            allowance(&[one.difference])
        ));
    }
    for one in by_new {
        texts.push(format!(
            "The new version drops `{}` of {server} with its next write. If the field was renamed, \
             keep its old name with `#[serde(rename = {:?})]`.{}",
            one.path,
            one.field,
            allowance(&[one.difference])
        ));
    }
    texts
}

/// Returns the warning for a server of which each version drops a field that the other one has.
fn of_renamed(server: &str, by_old: &[&Dropped<'_>], by_new: &[&Dropped<'_>]) -> String {
    let paths = |all: &[&Dropped<'_>]| Vec::from_iter(all.iter().map(|one| one.path)).join("`, `");
    let attribute = match by_new {
        [only] => format!("rename = {:?}", only.field),
        _ => "rename".into(),
    };
    let all = Vec::from_iter(by_new.iter().chain(by_old).map(|one| one.difference));
    format!(
        "The new version drops `{}` of {server}, and the old version drops `{}`. Was a field \
         renamed? Then a deployment loses its value: keep its old name with `#[serde({attribute})]`. \
         If its type, its meaning or its place has changed too, raise `format` instead, and add both \
         `#[migrate(from)]` and `#[migrate(to)]`.{}",
        paths(by_new),
        paths(by_old),
        allowance(&all)
    )
}

fn of_argument(handler: &str, by: Version, argument: &str) -> String {
    let mut text = format!(
        "The {} version drops the argument `{argument}` of {handler}. If the parameter was renamed, \
         keep its old name with `#[serde(rename)]`.",
        by.name()
    );
    if by == Version::Old {
        text += " If it is new and must not be ignored, add a handler instead, and call that from \
                 the next release on.";
    }
    text
}

/// Returns the sentence that says how to allow these `differences`.
fn allowance(differences: &[&Difference]) -> String {
    let call = |difference: &&Difference| format!(".allow_warning({:?})", difference.to_string());
    let calls = String::from_iter(differences.iter().map(call));
    format!(" If all is as intended, add `{calls}` to the search.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts_of(dropped: &[(&str, Version, &str)], allowed: &[&str]) -> Vec<String> {
        let mut warnings = Warnings::default();
        for (server, by, path) in dropped {
            warnings.add_field(server, *by, path);
        }
        warnings.allow(&Vec::from_iter(allowed.iter().map(ToString::to_string)));
        warnings.texts()
    }

    #[test]
    fn only_two_fields_of_one_server_look_renamed() {
        let is_renamed = |server, path| {
            let dropped = [("card", Version::Old, "name"), (server, Version::New, path)];
            texts_of(&dropped, &[]).concat().contains("renamed?")
        };
        assert!(is_renamed("card", "nick"));
        assert!(!is_renamed("card", "name"));
        assert!(!is_renamed("basket", "nick"));
    }

    #[test]
    fn a_field_in_the_values_of_a_map_has_one_warning_and_one_name() {
        let dropped = ["friends.ann.nick", "friends.bob.nick"];
        let dropped = dropped.map(|path| ("card", Version::New, path));
        assert_eq!(texts_of(&dropped, &[]).len(), 1);
        assert_eq!(texts_of(&dropped, &["old drops card.nick"]).len(), 1);
        assert_eq!(texts_of(&dropped, &["new drops card.nick"]).len(), 0);
    }
}
