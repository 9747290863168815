//! Pure: which errors count as the same.

/// The length of the name of a group.
const BYTES_MAX: usize = 200;

/// A short number after one of these words tells the cause, and not the case.
const BEFORE_CODES: [&str; 5] = ["status", "code", "error", "errno", "http"];

/// Returns `error` with `#` in the place of what differs between cases: quoted text, and words with a
/// digit or an `@`. The name of a step only loses its digits. A group is in its own group.
pub(crate) fn error_group(mut error: &str) -> String {
    let mut group = String::new();
    let mut previous = "";
    while let Some(first) = error.chars().next()
        && group.len() < BYTES_MAX
    {
        let size = match first {
            '"' => size_of_quote(error),
            _ if is_in_word(first) => error
                .find(|other| !is_in_word(other))
                .unwrap_or(error.len()),
            _ => first.len_utf8(),
        };
        let (part, rest) = error.split_at(size);
        error = rest;

        let is_code = || {
            let follows = |word: &&str| previous.eq_ignore_ascii_case(word);
            let digits = part.trim_end_matches('.');
            digits.len() <= 5 && digits.parse::<u32>().is_ok() && BEFORE_CODES.iter().any(follows)
        };
        if first == '"' && previous == "step" {
            push_without_digits(&mut group, part);
        } else if first == '"' {
            group.push_str("\"#\"");
        } else if part.contains(|letter: char| letter.is_ascii_digit() || letter == '@')
            && !is_code()
        {
            group.push('#');
        } else {
            group.push(if first.is_control() { ' ' } else { first });
            group.push_str(&part[first.len_utf8()..]);
        }
        if first == '"' || is_in_word(first) {
            previous = part;
        }
    }
    group.truncate(group.floor_char_boundary(2 * BYTES_MAX));
    group
}

/// Splits a group into the name of its step, if it has one, and the rest.
pub(super) fn split_step(group: &str) -> (Option<&str>, &str) {
    let parts = group
        .strip_prefix("step \"")
        .and_then(|rest| rest.split_once("\": "));
    parts.map_or((None, group), |(step, cause)| (Some(step), cause))
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || "-_.@".contains(letter)
}

/// Returns the size of the quoted text at the beginning, with its quotes.
fn size_of_quote(text: &str) -> usize {
    let mut is_escaped = false;
    for (at, letter) in text.char_indices().skip(1) {
        if letter == '"' && !is_escaped {
            return at + 1;
        }
        is_escaped = letter == '\\' && !is_escaped;
    }
    text.len()
}

fn push_without_digits(group: &mut String, text: &str) {
    for letter in text.chars() {
        if !letter.is_ascii_digit() {
            group.push(letter);
        } else if !group.ends_with('#') {
            group.push('#');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_between_cases_is_left_out() {
        let long = "é ".repeat(900);
        for (error, group) in [
            (
                "step \"page 17\": status 503.",
                "step \"page #\": status 503.",
            ),
            ("no order 1234 for ann@example.com", "no order # for #"),
            ("refused (os error 111)", "refused (os error 111)"),
            ("error 9b2d-11ef at 10.0.0.1:80", "error # at #:#"),
            (
                "unknown name \"A \\\" n\" and \"open",
                "unknown name \"#\" and \"#\"",
            ),
            ("two\nlines", "two lines"),
            (&long, &long[..200]),
            (&"x".repeat(900), &"x".repeat(400)),
            ("", ""),
        ] {
            assert_eq!(error_group(error), group);
            assert_eq!(error_group(group), group);
        }
    }
}
