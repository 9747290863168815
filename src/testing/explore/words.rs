//! Pure: the words of a story for times, messages and faults.

use std::time::Duration;

use noex_core::codec::text_of;
use noex_durable::backend::auxiliary::MessageId;
use noex_durable::backend::json_of;
use noex_durable::{MessageSource, job_function_of};

use super::plan::{Burst, Failing, Harm, NodeFault};

/// The crates of noex that have servers, without their prefix.
const OWN_CRATES: [&str; 7] = [
    "cluster",
    "durable",
    "gen_server",
    "observe",
    "placement",
    "registry",
    "supervisor",
];

/// A word of this length with a digit is taken for a random id.
const ID_SIZE_MIN: usize = 16;

/// Returns the short name of a server's type, unless it is a server of noex.
pub(super) fn type_of_user(type_name: &str) -> Option<&str> {
    let (path, inner) = type_name.split_once('<').unwrap_or((type_name, ""));
    let name = path.rsplit("::").next()?.trim_end_matches('>');
    let own_crate = path.split("::").next()?.strip_prefix("noex_");
    if !own_crate.is_some_and(|name| OWN_CRATES.contains(&name)) {
        return Some(name);
    }
    match name {
        "Agent" => Some(name),
        "OnThread" | "Remote" | "StateMachine" => type_of_user(inner),
        _ => None,
    }
}

pub(super) fn type_of_supervisor(type_name: &str) -> Option<&str> {
    type_name
        .strip_prefix("noex_supervisor::supervisor::")?
        .rsplit("::")
        .next()
}

pub(super) fn is_blocking(type_name: &str) -> bool {
    type_name.starts_with("noex_gen_server::blocking::")
}

/// Leaves out the words that look like a UUID or another random id, which differ between runs.
pub(super) fn without_ids(text: &str) -> String {
    let words = text.split_inclusive(|letter: char| !letter.is_alphanumeric() && letter != '-');
    let is_id =
        |word: &str| word.len() >= ID_SIZE_MIN && word.bytes().any(|byte| byte.is_ascii_digit());
    words.filter(|word| !is_id(word)).collect()
}

/// Replaces the random words in the `text` of a request id with `…`. Unlike [`without_ids`], this keeps
/// a word such as `checkout-order-17`.
pub(super) fn without_random_words(text: &str) -> String {
    let is_separator = |letter: char| !letter.is_alphanumeric() && letter != '-';
    let mut shown = String::new();
    for piece in text.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if is_random(word) {
            shown.push('…');
            shown.push_str(&piece[word.len()..]);
        } else {
            shown.push_str(piece);
        }
    }
    // Of a random text that is cut, nothing more needs to be shown.
    shown.replace("…\"…", "…\"")
}

fn is_random(word: &str) -> bool {
    let is_hex = |part: &str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
    let parts = word.split('-');
    let random = parts.filter(|part| part.len() >= ID_SIZE_MIN || is_hex(part));
    random.map(str::len).sum::<usize>() >= ID_SIZE_MIN
        && word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Returns a time since the start of the scenario.
pub(super) fn clock_time(time: Duration) -> String {
    let seconds = time.as_secs();
    if seconds < 60 {
        return format!("{:.2} s", time.as_secs_f64());
    }
    let hours = seconds / 3_600;
    let minutes = seconds / 60 % 60;
    format!("{hours}:{minutes:02}:{:02}", seconds % 60)
}

/// Returns a rounded duration.
pub(super) fn span(time: Duration) -> String {
    match time.as_secs() {
        0..2 => format!("{} ms", time.as_millis()),
        seconds @ 2..120 => format!("{seconds} s"),
        seconds @ 120..7_200 => format!("{} min", seconds / 60),
        seconds @ 7_200..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// Converts `SendMail { to: "ann" }` to its method `send_mail`, and the arguments `(to: "ann")`.
pub(super) fn method_of(message: &str) -> (String, String) {
    let is_name = |letter: char| letter.is_alphanumeric() || letter == '_';
    let size = message.find(|letter| !is_name(letter));
    let (variant, rest) = message.split_at(size.unwrap_or(message.len()));
    if !variant.starts_with(|letter: char| letter.is_alphabetic() || letter == '_') {
        return ("a message".into(), format!(" {message}"));
    }

    let mut method = String::new();
    for letter in variant.chars() {
        if letter.is_uppercase() && !method.is_empty() {
            method.push('_');
        }
        method.extend(letter.to_lowercase());
    }

    let arguments = match rest.strip_prefix(" { ") {
        Some(" }") => String::new(),
        Some(fields) => {
            let fields = fields.strip_suffix(" }").unwrap_or(fields);
            format!("({})", without_job_id(fields))
        }
        None if rest == "()" => String::new(),
        None => rest.into(),
    };
    (method, arguments)
}

/// Returns an encoded reply as text. The bytes have neither the name of a struct nor a `Some`.
pub(super) fn reply_of(bytes: &[u8]) -> String {
    let value = json_of(bytes);
    let fields = Vec::from_iter(value.as_object().into_iter().flatten());
    match fields[..] {
        [(variant, inner)] if variant.starts_with(char::is_uppercase) => {
            format!("{variant}({})", text_of(inner))
        }
        _ if value.is_null() => "None".into(),
        _ => text_of(&value),
    }
}

/// Removes a first field that is a job's id, which tells a reader nothing.
fn without_job_id(fields: &str) -> &str {
    if let Some((first, rest)) = fields.split_once("\", ")
        && let Some((_name, id)) = first.split_once(": \"")
        && id.len() == 32
        && id.bytes().all(|byte| byte.is_ascii_hexdigit())
    {
        return rest;
    }
    fields
}

/// Returns the function of the jobs with this `kind`.
pub(super) fn function_of(kind: &str) -> Option<&str> {
    job_function_of(kind)?.rsplit('.').next()
}

/// Returns what a stored `row` is, such as `the message from order 1`.
pub(super) fn row_of(row: &MessageId) -> String {
    match MessageSource::of(row) {
        MessageSource::Sender(sender) => match function_of(&sender.kind) {
            Some(function) => format!("the result of {function}"),
            None if sender.kind == "noex.sql" => "the message from outside".into(),
            None => format!("the message from {sender}"),
        },
        timer => timer.to_string(),
    }
}

/// Returns what happens to `what`, which is a step, a request, a call or a row.
pub(super) fn harm_to(what: &str, harm: Harm) -> String {
    let Harm::Fail(failing, burst) = harm else {
        return format!("{what} is delayed by {}", span(harm.time()));
    };
    let first = match failing {
        Failing::Refused => "fails without an effect",
        Failing::ReplyLost => "is done, but its reply is lost",
        Failing::Late(_) => "fails, but is still on its way",
    };
    let retries = match burst {
        Burst::Once => String::new(),
        Burst::Thrice => "; two retries will fail".into(),
        Burst::UntilGivenUp => "; all retries will fail, until the job gives up".into(),
        Burst::RetryAfter(time) => format!("; the retry is {} later", span(time)),
    };
    format!("{what} {first}{retries}")
}

/// Returns what happens to the commit of `what`.
pub(super) fn harm_to_commit(what: &str, harm: Harm) -> String {
    match harm {
        Harm::CrashBefore => format!("the node crashes before {what} is stored"),
        Harm::CrashAfter => format!("the node crashes right after {what} is stored"),
        _ => format!("the store is slow with {what}"),
    }
}

pub(super) const fn harm_to_node(fault: NodeFault) -> &'static str {
    match fault {
        NodeFault::Crash => "crashes, and starts again",
        NodeFault::Deploy => "stops for a deployment, and starts again",
        NodeFault::Split => "loses its network for some seconds",
        NodeFault::Lag(_) => "has a slow connection",
        NodeFault::Freeze => "is frozen for some seconds",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_shown_as_the_call_of_its_method() {
        let result = format!("Paid {{ id: \"{}\", result: Ok(true) }}", "a1".repeat(16));
        for (message, shown) in [
            ("SendMail { to: \"ann\" }", "send_mail(to: \"ann\")"),
            ("Stock {  }", "stock"),
            ("Add(1, 2)", "add(1, 2)"),
            ("Cut { all: [1, …", "cut(all: [1, …)"),
            (&result, "paid(result: Ok(true))"),
            ("7", "a message 7"),
        ] {
            let (method, arguments) = method_of(message);
            assert_eq!(method + &arguments, shown);
        }
    }
}
