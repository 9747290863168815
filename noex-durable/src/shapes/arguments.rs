//! Pure: the parameters in the record of a protocol, and what their order says about an argument
//! that this release lacks.
//!
//! A release appends its parameters, and then itself. So a parameter that follows its entry has been
//! added by a later release. It has removed those that precede its entry, except for those that the
//! entry lists: the release that ran before it was waiting for these too.
//!
//! That list is fixed when the release first starts, and never has a parameter of the release
//! itself. Otherwise an old node that restarts could keep a parameter from being removed.
//!
//! Senders don't record their parameters, because an old client would present a removed parameter
//! as a new one. If any unknown argument made a message wait, removing a parameter would need a
//! declaration.

use noex_core::codec::arguments_of;
use noex_gen_server::durable::Parameters;

/// The part of the record that has these entries.
pub(super) const PART: &str = "args";

/// The first byte of an entry. The others are the hash of a release, or `Handler.parameter`.
const RELEASE: u8 = b'r';
const WITH_PLAIN_DEFAULT: u8 = b'd';
const PARAMETER: u8 = b'p';

/// Precedes each parameter that follows the hash of a release.
const SEPARATOR: u8 = 0;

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
    /// A later release, or one that was rolled back, has the parameter, and would miss the value.
    Later,
    /// The handler can run without it, or the order of the releases is not known.
    Dispensable,
    /// Its release may have started since the record was read.
    Unrecorded,
}

/// The entry of a release.
#[derive(Clone, Copy)]
struct Release<'a> {
    entry: &'a [u8],
    hash: u64,
    listed: &'a [u8],
}

/// Returns the entries for the parameters of a release.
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
    entries
}

/// Returns the entry of a release, if `recorded` lacks it.
pub(super) fn new_release(own: &Parameters, recorded: &[&[u8]]) -> Option<Vec<u8>> {
    if own.handlers.is_empty() || releases(recorded).any(|it| it.hash == own.release) {
        return None;
    }
    let previous = releases(recorded).next_back();
    let mut awaited = Vec::new();
    for (_, path) in recorded.iter().copied().filter_map(parameter_of) {
        if previous.is_some_and(|previous| previous.waits_for(path, recorded))
            && !str::from_utf8(path).is_ok_and(|path| has_parameter(own, path))
            && !awaited.contains(&path)
        {
            awaited.push(path);
        }
    }

    let mut entry = vec![RELEASE];
    entry.extend(own.release.to_be_bytes());
    for path in awaited {
        entry.push(SEPARATOR);
        entry.extend(path);
    }
    Some(entry)
}

/// Returns the entry of a release, if it is recorded, but another program has started since.
/// `siblings` are the releases of the other types that this program runs under the protocol name.
pub(super) fn repeated_release(
    own: &Parameters,
    siblings: &[u64],
    recorded: &[&[u8]],
) -> Option<Vec<u8>> {
    let last = releases(recorded).next_back()?.hash;
    let release = releases(recorded).find(|it| it.hash == own.release)?;
    (last != own.release && !siblings.contains(&last)).then(|| release.entry.to_vec())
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
        let mut parameters = recorded.iter().copied().filter_map(parameter_of);
        let Some((kind, path)) = parameters.find(|(_, path)| *path == self.path.as_bytes()) else {
            return Origin::Unrecorded;
        };
        // Until its entry is written, a release waits for the same parameters as the previous one.
        let release = releases(recorded).find(|it| it.hash == own.release);
        let release = release.or_else(|| releases(recorded).next_back());
        let is_awaited = release.is_some_and(|release| release.waits_for(path, recorded));
        let is_default = self.is_zero && kind == WITH_PLAIN_DEFAULT;
        if is_awaited && !is_default {
            Origin::Later
        } else {
            Origin::Dispensable
        }
    }
}

impl<'a> Release<'a> {
    fn of(entry: &'a [u8]) -> Option<Self> {
        let (hash, listed) = entry.strip_prefix(&[RELEASE])?.split_first_chunk()?;
        Some(Self {
            entry,
            hash: u64::from_be_bytes(*hash),
            listed,
        })
    }

    /// Returns `true` if this release lacks a recorded parameter, but has not removed it.
    fn waits_for(self, path: &[u8], recorded: &[&[u8]]) -> bool {
        let earlier = recorded.iter().copied().take_while(|it| *it != self.entry);
        let mut earlier = earlier.filter_map(parameter_of);
        let mut listed = self.listed.split(|byte| *byte == SEPARATOR);
        listed.any(|it| it == path) || earlier.all(|(_, it)| it != path)
    }
}

fn releases<'a>(recorded: &[&'a [u8]]) -> impl DoubleEndedIterator<Item = Release<'a>> {
    recorded.iter().copied().filter_map(Release::of)
}

/// Returns the first byte and the path, if this is the entry of a parameter.
fn parameter_of(entry: &[u8]) -> Option<(u8, &[u8])> {
    let (&kind, path) = entry.split_first()?;
    matches!(kind, PARAMETER | WITH_PLAIN_DEFAULT).then_some((kind, path))
}

fn path(handler: &str, parameter: &str) -> String {
    format!("{handler}.{parameter}")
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
    const FOURTH: Parameters = Parameters {
        release: 4,
        ..FIRST
    };
    const SECOND_FIXED: Parameters = Parameters {
        release: 5,
        ..SECOND
    };

    /// Returns the record after these releases have started.
    fn record(releases: &[Parameters]) -> Vec<Vec<u8>> {
        let mut record: Vec<Vec<u8>> = Vec::new();
        for own in releases {
            let recorded = Vec::from_iter(record.iter().map(Vec::as_slice));
            let mut newer = entries(own);
            newer.retain(|entry| !record.contains(entry));
            newer.extend(new_release(own, &recorded));
            newer.extend(repeated_release(own, &[], &recorded));
            record.extend(newer);
        }
        record
    }

    fn origins(own: &Parameters, releases: &[Parameters], cast: &Value) -> Vec<Origin> {
        let recorded = record(releases);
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
    fn only_the_successor_of_a_release_with_the_parameter_removes_it() {
        let cast = json!({ "Add": { "bonus": 5 } });
        let after = |releases: &[Parameters]| origins(&FOURTH, releases, &cast);
        for waiting in [
            &[FIRST, SECOND, FIRST][..],
            &[FIRST, SECOND, FIRST, FOURTH],
            &[FIRST, SECOND, FIRST, THIRD, FOURTH],
            &[FIRST, SECOND, FIRST, FOURTH, SECOND, FOURTH],
        ] {
            assert_eq!(after(waiting), [Origin::Later]);
        }
        for removing in [
            &[FIRST, SECOND, THIRD, FOURTH][..],
            &[FIRST, SECOND, FIRST, SECOND, FOURTH],
            &[FIRST, SECOND, FOURTH, FIRST, FOURTH],
            &[FIRST, SECOND, FIRST, THIRD, SECOND_FIXED, FOURTH],
        ] {
            assert_eq!(after(removing), [Origin::Dispensable]);
        }
    }

    #[test]
    fn a_restart_of_the_latest_release_adds_nothing() {
        assert_eq!(record(&[FIRST, SECOND, SECOND]), record(&[FIRST, SECOND]));
        let rollback = record(&[FIRST, SECOND, FIRST]);
        assert_eq!(record(&[FIRST, SECOND, FIRST, FIRST]), rollback);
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
        assert_eq!(record(&[SECOND]), expected);
        let hotfix = record(&[FIRST, SECOND, FIRST, THIRD]).pop().unwrap();
        assert_eq!(hotfix, b"r\0\0\0\0\0\0\0\x03\0Add.bonus\0Add.cap");
    }
}
