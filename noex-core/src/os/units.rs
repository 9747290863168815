//! Pure: parses durations and sizes.

use std::time::Duration;

use bytesize::ByteSize;

/// The limits for the length of a duration and of each of its numbers. They keep the sum far below
/// `Duration::MAX`, at which humantime can panic.
const DURATION_SIZE_MAX: usize = 48;
const NUMBER_SIZE_MAX: usize = 11;

/// Parses numbers with units: `500ms`, `1.5s`, `1m30s`, `2 minutes`.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    // humantime would read `1 5s` as 15 s.
    let is_plain =
        |number: &str| number.len() <= NUMBER_SIZE_MAX && !number.contains(char::is_whitespace);
    let mut numbers = text.split(char::is_alphabetic).map(str::trim);
    if text.len() > DURATION_SIZE_MAX || !numbers.all(is_plain) {
        return None;
    }
    // In upper case, `M` would mean months.
    humantime::parse_duration(&text.to_lowercase()).ok()
}

/// Parses a whole number of bytes, or a number with a binary unit: `64KiB`, `512Mi`, `1.5 GiB`.
///
/// `MB` and `M` are refused: they are 1,000,000 bytes in Kubernetes, and 1,048,576 in Docker.
#[must_use]
pub fn parse_size(text: &str) -> Option<usize> {
    let is_binary = text.contains(['i', 'I']);
    let is_bytes = text
        .trim_end_matches([' ', 'b', 'B'])
        .parse::<u64>()
        .is_ok();
    if !is_binary && !is_bytes {
        return None;
    }
    match text.parse::<ByteSize>().ok()?.as_u64() {
        // bytesize saturates if a size is too large.
        u64::MAX => None,
        bytes => bytes.try_into().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_numbers_with_units() {
        for (text, milliseconds) in [
            ("0", 0),
            ("500ms", 500),
            ("5s", 5_000),
            ("2m", 120_000),
            ("1h", 3_600_000),
            ("1d", 86_400_000),
            ("1.5s", 1_500),
            ("0.1s", 100),
            ("1.5h", 5_400_000),
            ("2M", 120_000),
            ("1H30M", 5_400_000),
            ("1 hour 30 minutes", 5_400_000),
            ("5000µs", 5),
            ("1m30s", 90_000),
            ("1h 0m 0.25s", 3_600_250),
            ("5 Seconds", 5_000),
            ("20000us", 20),
        ] {
            let expected = Duration::from_millis(milliseconds);
            assert_eq!(parse_duration(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn any_other_text_is_refused_as_a_duration() {
        for text in [
            "",
            "5",
            "s",
            ".s",
            "-5s",
            "1,5s",
            "1.2.3s",
            "1 5s",
            "1m30",
            "1.5 5s",
            "1m 3 0s",
            "1\u{a0}000ms",
            "1e3s",
            "5š",
            "99999999999999999999s",
            "18446744073709551615h",
            "18446744073709551615s 1000ms",
        ] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn no_sum_of_long_durations_panics() {
        // These add up to `u64::MAX` seconds, and the last part carries into them.
        let years = u64::MAX / 31_557_600;
        let seconds = u64::MAX % 31_557_600;
        let part = 90_000_000_000;
        let parts = format!("{part}y").repeat(6);
        let text = format!("{parts}{}y{seconds}s1000ms", years - 6 * part);
        assert_eq!(parse_duration(&text), None);
    }

    #[test]
    fn a_size_is_a_number_of_bytes_or_has_a_binary_unit() {
        for (text, size) in [
            ("0", 0),
            ("70000", 70_000),
            ("70000B", 70_000),
            ("64KiB", 64 << 10),
            ("16 MiB", 16 << 20),
            ("512Mi", 512 << 20),
            ("1mib", 1 << 20),
            ("1.5Gi", 3 << 29),
        ] {
            assert_eq!(parse_size(text), Some(size), "{text}");
        }
    }

    #[test]
    fn any_other_text_is_refused_as_a_size() {
        for text in [
            "",
            "MiB",
            "-1",
            "65.536",
            "65,536",
            "1 024KiB",
            "1MB",
            "1 kB",
            "1G",
            "1.5B",
            "1Mibit",
            "1Mi5",
            "512M",
            "512m",
            "1š",
            "99999999999999999999",
            "18446744073709551615GiB",
            "16777216TiB",
        ] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
