//! Pure: the parameters in the record of a protocol, and what their order says about an argument
//! that this release lacks.
//!
//! A release appends its parameters, and then itself. So a parameter that follows its entry has been
//! added by a later release. It has removed those that precede its entry.

use noex_core::codec::arguments_of;
use noex_gen_server::durable::Parameters;

/// The part of the record that has these entries.
pub(super) const PART: &str = "args";

/// The first byte of an entry. The others are the hash of a release, or `Handler.parameter`.
const RELEASE: u8 = b'r';
const WITH_PLAIN_DEFAULT: u8 = b'd';
const PARAMETER: u8 = b'p';

/// An argument for which the handler has no parameter.
#[derive(Debug)]
pub(super) struct UnknownArgument {
    /// `Handler.parameter`
    pub(super) path: String,
    is_zero: bool,
}

/// What the record says about an [`UnknownArgument`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A later release has added the parameter, and would miss the value.
    Later,
    /// The handler can run without it, or the order of the releases is not known.
    Dispensable,
    /// Its release may have started since the record was read.
    Unrecorded,
}

/// Returns the entries of a release.
pub(super) fn entries(own: &Parameters) -> Vec<Vec<u8>> {
    let mut entries = Vec::new();
    for (handler, parameters) in own.handlers {
        for parameter in *parameters {
            let mut entry = vec![if parameter.has_plain_default {
                WITH_PLAIN_DEFAULT
            } else {
                PARAMETER
            }];
            entry.extend(path(handler, parameter.name).bytes());
            entries.push(entry);
        }
    }
    if !own.handlers.is_empty() {
        entries.push(release_entry(own));
    }
    entries
}

/// Returns the arguments of a `stored` cast that its handler would drop. A cast without a handler
/// has none, because it fails.
pub(super) fn unknown_arguments(own: &Parameters, stored: &[u8]) -> Vec<UnknownArgument> {
    let mut unknown = Vec::new();
    let Some((handler, arguments)) = arguments_of(stored) else {
        return unknown;
    };
    for argument in arguments {
        let name = argument.name.trim_matches('_');
        if own.has(handler, name) == Some(false) {
            unknown.push(UnknownArgument {
                path: path(handler, name),
                is_zero: argument.is_zero,
            });
        }
    }
    unknown
}

/// Returns `true` if a release has the parameter with this `path`.
pub(super) fn has_parameter(own: &Parameters, path: &str) -> bool {
    let names = path.split_once('.');
    names.is_some_and(|(handler, name)| own.has(handler, name) == Some(true))
}

impl UnknownArgument {
    /// `recorded` has the entries of the record, oldest first.
    pub(super) fn origin(&self, own: &Parameters, recorded: &[&[u8]]) -> Origin {
        let release = release_entry(own);
        let mut is_after_own = false;
        for entry in recorded {
            match entry.split_first() {
                Some((&RELEASE, _)) => is_after_own |= *entry == release,
                Some((&kind, path)) if path == self.path.as_bytes() => {
                    let is_default = self.is_zero && kind == WITH_PLAIN_DEFAULT;
                    return if is_after_own && !is_default {
                        Origin::Later
                    } else {
                        Origin::Dispensable
                    };
                }
                Some(_) | None => {}
            }
        }
        Origin::Unrecorded
    }
}

fn path(handler: &str, parameter: &str) -> String {
    format!("{handler}.{parameter}")
}

fn release_entry(own: &Parameters) -> Vec<u8> {
    [&[RELEASE][..], &own.release.to_be_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use noex_core::codec::encode_value;
    use noex_gen_server::durable::Parameter;
    use serde_json::{Value, json};

    use super::*;

    const fn parameter(name: &'static str, has_plain_default: bool) -> Parameter {
        Parameter {
            name,
            has_plain_default,
        }
    }

    const FIRST: Parameters = Parameters {
        release: 1,
        handlers: &[("Add", &[])],
    };
    const SECOND: Parameters = Parameters {
        release: 2,
        handlers: &[("Add", &[parameter("bonus", true), parameter("cap", false)])],
    };
    const THIRD: Parameters = Parameters {
        release: 3,
        ..FIRST
    };

    fn origins(own: &Parameters, releases: &[Parameters], cast: &Value) -> Vec<Origin> {
        let recorded = Vec::from_iter(releases.iter().flat_map(entries));
        let recorded = Vec::from_iter(recorded.iter().map(Vec::as_slice));
        let stored = encode_value(&json!({ "cast": cast })).unwrap();
        let unknown = unknown_arguments(own, &stored);
        Vec::from_iter(unknown.iter().map(|it| it.origin(own, &recorded)))
    }

    #[test]
    fn the_order_of_the_releases_tells_an_added_parameter_from_a_removed_one() {
        let all = [FIRST, SECOND, THIRD];
        let cast = json!({ "Add": { "_bonus": 5 } });
        assert_eq!(origins(&FIRST, &all, &cast), [Origin::Later]);
        assert_eq!(origins(&SECOND, &all, &cast), []);
        assert_eq!(origins(&THIRD, &all, &cast), [Origin::Dispensable]);
        assert_eq!(origins(&FIRST, &[FIRST], &cast), [Origin::Unrecorded]);
        assert_eq!(origins(&FIRST, &[SECOND], &cast), [Origin::Dispensable]);
    }

    #[test]
    fn zero_is_only_dispensable_if_it_is_the_default() {
        let origins = |cast| origins(&FIRST, &[FIRST, SECOND], &cast);
        let both = [Origin::Dispensable, Origin::Later];
        assert_eq!(origins(json!({ "Add": { "bonus": 0, "cap": 0 } })), both);
        assert_eq!(origins(json!({ "Add": { "cap": null } })), []);
    }

    #[test]
    fn other_casts_have_no_unknown_arguments() {
        for cast in [json!("Add"), json!(7), json!({ "New": { "bonus": 5 } })] {
            assert_eq!(origins(&FIRST, &[FIRST, SECOND], &cast), []);
        }
    }

    #[test]
    fn the_entries_have_a_fixed_format() {
        let expected = [&b"dAdd.bonus"[..], b"pAdd.cap", b"r\0\0\0\0\0\0\0\x02"];
        assert_eq!(entries(&SECOND), expected);
    }
}
