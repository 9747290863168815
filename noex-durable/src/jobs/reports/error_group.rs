//! Pure: which errors count as the same.

/// The length of the name of a group.
const BYTES_MAX: usize = 200;

/// A short number after one of these words tells the cause, and not the case.
const BEFORE_CODES: [&str; 5] = ["status", "code", "error", "errno", "http"];

/// In the errors of noex itself, a limit follows these words. It is the same for all jobs.
const BEFORE_LIMITS: [&str; 3] = ["no step within ", "no step for ", "has not ended within "];

/// Replaces the words of `error` that have a digit or an `@` with `#`, except for status codes and
/// time limits. Applying it to its own result changes nothing.
#[must_use]
pub fn error_group(error: &str) -> String {
    let (step, cause) = split_step(error);
    let mut group = String::new();
    if let Some(step) = step {
        group = format!("step \"{}\": ", masked(step, true));
    }
    group.push_str(&masked(cause, false));
    if group.trim().is_empty() {
        "(no text)".into()
    } else {
        group
    }
}

/// Splits an error into the name of its step, if it has one, and the rest.
pub(crate) fn split_step(error: &str) -> (Option<&str>, &str) {
    let parts = error
        .strip_prefix("step \"")
        .and_then(|rest| rest.split_once("\": "));
    parts.map_or((None, error), |(step, cause)| (Some(step), cause))
}

/// If the text `is_name` of a step, a word with one number only loses that number.
fn masked(mut text: &str, is_name: bool) -> String {
    let is_in_word = |letter: char| letter.is_alphanumeric() || "-_.@".contains(letter);
    let mut masked = String::new();
    let mut previous = "";
    while let Some(first) = text.chars().next()
        && masked.len() < BYTES_MAX
    {
        if !is_in_word(first) {
            masked.push(if first.is_control() { ' ' } else { first });
            text = &text[first.len_utf8()..];
            continue;
        }
        let (word, rest) =
            text.split_at(text.find(|other| !is_in_word(other)).unwrap_or(text.len()));
        let mut numbers = word
            .split(|letter: char| !letter.is_ascii_digit())
            .filter(|digits| !digits.is_empty());
        match (numbers.next(), numbers.next()) {
            _ if word.contains('@') => masked.push('#'),
            (None, _) => masked.push_str(word),
            _ if BEFORE_LIMITS.iter().any(|words| masked.ends_with(words)) => masked.push_str(word),
            (Some(number), None) if is_name => masked.push_str(&word.replacen(number, "#", 1)),
            (Some(number), None) if is_code(previous, word, number) => masked.push_str(word),
            (Some(_), _) => masked.push('#'),
        }
        (previous, text) = (word, rest);
    }
    masked.truncate(masked.floor_char_boundary(2 * BYTES_MAX));
    masked
}

fn is_code(previous: &str, word: &str, number: &str) -> bool {
    let follows = |known: &&str| previous.eq_ignore_ascii_case(known);
    word.trim_end_matches('.') == number && number.len() <= 5 && BEFORE_CODES.iter().any(follows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_differs_between_cases_is_left_out() {
        let long = "é ".repeat(900);
        for (error, group) in [
            (
                "step \"page-17\": status 503.",
                "step \"page-#\": status 503.",
            ),
            ("step \"mail a@b.c 9b2d-11ef\": no", "step \"mail # #\": no"),
            ("no order 1234 for ann@example.com", "no order # for #"),
            ("refused (os error 111)", "refused (os error 111)"),
            ("error 9b2d-11ef at 10.0.0.1:80", "error # at #:#"),
            ("Custom(\"timeout\")", "Custom(\"timeout\")"),
            (
                "it has stored no step within 1.5s",
                "it has stored no step within 1.5s",
            ),
            (
                "it has stored no step for 23 hours",
                "it has stored no step for 23 hours",
            ),
            ("no answer within 1234ms", "no answer within #"),
            ("two\nlines", "two lines"),
            (&long, &long[..200]),
            (&"x".repeat(900), &"x".repeat(400)),
            ("", "(no text)"),
        ] {
            assert_eq!(error_group(error), group);
            assert_eq!(error_group(group), group);
        }
    }
}
