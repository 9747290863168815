//! Pure: the rules of the guide for two versions, and which of them an error of a decoder points to.
//! `tests/tidy` compares the quotations with their pages.
//!
//! Following the advice in a failure report must lead to a passing test. Giving a renamed field a
//! default would lose its value, so the report suggests `#[serde(rename)]` first. Advice to raise
//! the format comes with the rule for rollbacks, which the test enforces.

use noex_core::explorer::Data;

const ADD_FIELD: &str = "new-version.md: add a field: `Option`, or `#[serde(default)]`";
pub(super) const KEEP_FIELD: &str = "new-version.md: The old release loses a later field \
    … If such a field must not get lost, also raise `format`";
const REMOVE_FIELD: &str = "new-version.md: remove a field: the old program … reads it only if \
    the field was optional, or the state was downgraded";
pub(super) const RENAME_FIELD: &str = "new-version.md: rename a field or a variant in Rust: \
    `#[serde(rename = \"old\")]`";
const ADD_VARIANT: &str = "new-version.md: add a variant: a higher `format` … the old program \
    … reads it only if it was downgraded";
const REMOVE_VARIANT: &str = "new-version.md: remove a variant: a migration";
const WIDEN: &str = "new-version.md: widen a number, wrap a value in `Option`, or change a set \
    to a `Vec`: a higher `format` if new values would not fit the old type";
pub(super) const CHANGE_FIELD: &str = "new-version.md: change the type or the meaning of a \
    field; split, join or nest fields: a migration";
const DOWNGRADE: &str = "new-version.md: A server refuses a state with a higher format than \
    its own … A migration … can also have a downgrade, a function with `#[migrate(to)]`.";
const WAY_BACK: &str = "finding-mistakes.md: A higher `format` only passes with a \
    `#[migrate(to)]`, and with values that fit the old format. Store other values one release later.";
const ADD_PARAMETER: &str = "changing-messages.md: add a parameter: make it an `Option`, or \
    give it `#[serde(default)]`";
pub(super) const IGNORED_ARGUMENT: &str = "changing-messages.md: An old node runs the handler \
    without the new argument. If that would be wrong, add a handler instead";
const REMOVE_PARAMETER: &str = "changing-messages.md: remove a parameter: … give it a default \
    in an earlier deployment";
pub(super) const RENAME_PARAMETER: &str = "changing-messages.md: rename a parameter: \
    `#[serde(rename = \"old_name\")]` on it";
const ADD_HANDLER: &str = "changing-messages.md: add a handler, or a shared \
    protocol in `implements`: deploy it first, and the code that calls it afterwards";
const REMOVE_HANDLER: &str = "changing-messages.md: remove a handler: first deploy the code \
    that no longer calls it";
const RENAME_HANDLER: &str = "changing-messages.md: rename a handler: `#[serde(rename = \
    \"old_name\")]` on it";
const KEEP_HANDLER: &str = "changing-messages.md: Durable messages and timers wait in the \
    store through a deployment. So keep their handlers until none of them is left.";
const NEW_VALUE: &str = "changing-messages.md: `T` → `Option<T>`, a wider integer up to 64 \
    bits, or a new variant: deploy the new type first, and send the new values afterwards";
const ADD_INNER_FIELD: &str = "changing-messages.md: add a field to a struct in a parameter \
    or a reply: make it an `Option`, or give it `#[serde(default)]`";
const RENAME_INNER_FIELD: &str = "changing-messages.md: rename a field or a variant in a \
    parameter, a reply or the value of a step: `#[serde(rename = \"old_name\")]` on it";
const CHANGE_VALUE: &str = "changing-messages.md: change a parameter's or a reply's type in \
    any other way, or add a reply value: add a handler, and remove the old one later";
const JOB_PARAMETERS: &str = "changing-messages.md: A job's parameters can change like those of a \
    cast.";
const STEP_VALUE: &str = "changing-messages.md: A step's value must decode as its new type. Give \
    a new field `#[serde(default)]`.";
pub(super) const RENAME_STEP: &str = "changing-messages.md: A step is stored under its name. \
    Keep that name while jobs are unfinished.";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Version {
    Old,
    New,
}

impl Version {
    pub(super) const fn other(self) -> Self {
        match self {
            Self::Old => Self::New,
            Self::New => Self::Old,
        }
    }

    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Old => "old",
            Self::New => "new",
        }
    }
}

/// Returns these `rules` as advice, with what else it takes to follow them.
pub(super) fn quote(mut rules: Vec<&'static str>) -> String {
    // The search refuses a higher format that has no way back.
    let raises_format = [
        KEEP_FIELD,
        ADD_VARIANT,
        REMOVE_VARIANT,
        WIDEN,
        CHANGE_FIELD,
        DOWNGRADE,
    ];
    if rules.iter().any(|rule| raises_format.contains(rule)) {
        rules.push(WAY_BACK);
    }

    // With a default, the error of a renamed field goes away, and so does its value.
    let renames = [RENAME_FIELD, RENAME_PARAMETER, RENAME_INNER_FIELD];
    let gives_default = [
        ADD_FIELD,
        KEEP_FIELD,
        REMOVE_FIELD,
        ADD_PARAMETER,
        REMOVE_PARAMETER,
        ADD_INNER_FIELD,
        STEP_VALUE,
    ];
    let mut caution = "";
    if rules.iter().any(|rule| renames.contains(rule))
        && rules.iter().any(|rule| gives_default.contains(rule))
    {
        rules.sort_by_key(|rule| !renames.contains(rule));
        caution = "Was something renamed? Then a default would replace its value. ";
    }
    format!("{caution}The guide says:\n- {}", rules.join("\n- "))
}

/// Returns the rules of which one is broken if `reader` fails to decode `data` with this `error`. To a
/// decoder, a new name looks like an addition or a removal.
pub(super) fn broken_by(data: Data, reader: Version, error: &str) -> Vec<&'static str> {
    match data {
        Data::State => of_state(reader, error),
        Data::Call | Data::Cast => of_message(reader, error),
        Data::StoredCast if reader == Version::New && lacks_handler(error) => {
            vec![KEEP_HANDLER, RENAME_HANDLER]
        }
        Data::StoredCast => of_message(reader, error),
        Data::Job => [vec![JOB_PARAMETERS], of_message(reader, error)].concat(),
        Data::Step => vec![STEP_VALUE, RENAME_INNER_FIELD],
        Data::StepName => vec![RENAME_STEP],
    }
}

/// The same for a reply, or the value of an argument.
pub(super) fn of_value(error: &str) -> Vec<&'static str> {
    if error.contains("missing field") {
        vec![ADD_INNER_FIELD, RENAME_INNER_FIELD]
    } else if error.contains("unknown variant") {
        vec![NEW_VALUE, RENAME_INNER_FIELD]
    } else {
        vec![NEW_VALUE, CHANGE_VALUE]
    }
}

fn of_state(reader: Version, error: &str) -> Vec<&'static str> {
    match reader {
        _ if error.contains("its key has changed") => Vec::new(),
        _ if error.contains("would misread") => vec![RENAME_FIELD, CHANGE_FIELD],
        _ if error.contains("but this program has format") => vec![DOWNGRADE],
        _ if error.contains("#[migrate(") => vec![CHANGE_FIELD],
        Version::Old if error.contains("missing field") => {
            vec![REMOVE_FIELD, RENAME_FIELD, CHANGE_FIELD]
        }
        Version::New if error.contains("missing field") => {
            vec![ADD_FIELD, RENAME_FIELD, CHANGE_FIELD]
        }
        Version::Old if error.contains("unknown variant") => vec![ADD_VARIANT, RENAME_FIELD],
        Version::New if error.contains("unknown variant") => vec![REMOVE_VARIANT, RENAME_FIELD],
        Version::Old => vec![WIDEN, CHANGE_FIELD],
        Version::New => vec![CHANGE_FIELD],
    }
}

fn of_message(reader: Version, error: &str) -> Vec<&'static str> {
    let lacks_argument = error.contains("missing field") && depth_of(error) <= 1;
    match reader {
        Version::Old if lacks_handler(error) => vec![ADD_HANDLER, RENAME_HANDLER],
        Version::New if lacks_handler(error) => vec![REMOVE_HANDLER, RENAME_HANDLER],
        Version::Old if lacks_argument => vec![REMOVE_PARAMETER, RENAME_PARAMETER],
        Version::New if lacks_argument => vec![ADD_PARAMETER, RENAME_PARAMETER],
        Version::Old | Version::New => of_value(error),
    }
}

fn lacks_handler(error: &str) -> bool {
    error.contains("unknown variant") && depth_of(error) <= 1 || error.contains("another type")
}

/// Returns the length of the path in an error: 1 for a handler, and 2 for one of its parameters.
fn depth_of(error: &str) -> usize {
    let Some((_, rest)) = error.split_once("at `") else {
        return 0;
    };
    let path = rest.split('`').next().unwrap_or_default();
    path.trim_start_matches("cast.").split('.').count()
}
