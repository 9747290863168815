//! Pure: parses durations and sizes.

use std::time::Duration;

const SECOND: u128 = 1_000_000_000;

/// Parses numbers with units, the largest unit first: `500ms`, `1.5s`, `1m30s`, `2 minutes`.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }

    let mut rest = text;
    let mut nanos = 0_u128;
    let mut unit_before = u128::MAX;
    loop {
        let (number, name, after) = split_quantity(rest);
        let unit = match name.to_lowercase().as_str() {
            "ns" => 1,
            "us" | "µs" | "μs" => 1_000,
            "ms" | "msec" | "millisecond" | "milliseconds" => 1_000_000,
            "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
            "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
            "h" | "hr" | "hrs" | "hour" | "hours" => 3_600 * SECOND,
            "d" | "day" | "days" => 86_400 * SECOND,
            _ => return None,
        };
        if unit >= unit_before {
            return None;
        }

        nanos = nanos.checked_add(multiply(number, unit)?)?;
        if nanos > Duration::MAX.as_nanos() {
            return None;
        }
        if after.is_empty() {
            return Some(Duration::from_nanos_u128(nanos));
        }
        rest = after;
        unit_before = unit;
    }
}

/// Parses a number of bytes, or a number with a binary unit: `64KiB`, `512Mi`, `1.5 GiB`.
///
/// `MB` and `M` are refused: they are 1,000,000 bytes in Kubernetes, and 1,048,576 in Docker.
#[must_use]
pub fn parse_size(text: &str) -> Option<usize> {
    let (number, name, "") = split_quantity(text) else {
        return None;
    };
    let shift = match name.to_lowercase().as_str() {
        "" | "b" if !number.contains('.') => 0,
        "ki" | "kib" => 10,
        "mi" | "mib" => 20,
        "gi" | "gib" => 30,
        "ti" | "tib" => 40,
        _ => return None,
    };
    multiply(number, 1 << shift)?.try_into().ok()
}

/// Splits a text into its first number, the word after it, and the rest.
fn split_quantity(text: &str) -> (&str, &str, &str) {
    fn split(text: &str, is_part: fn(char) -> bool) -> (&str, &str) {
        let (part, rest) =
            text.split_at(text.find(|symbol| !is_part(symbol)).unwrap_or(text.len()));
        (part, rest.trim_start())
    }
    let (number, rest) = split(text, |symbol| symbol.is_ascii_digit() || symbol == '.');
    let (unit, rest) = split(rest, char::is_alphabetic);
    (number, unit, rest)
}

/// Multiplies a decimal number by `unit` without floating point, and rounds down.
fn multiply(number: &str, unit: u128) -> Option<u128> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    Some(digits.checked_mul(unit)? / divisor)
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
            (".1s", 100),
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
            "1s1s",
            "1s1m",
            "1e3s",
            "5š",
            "99999999999999999999s",
            "18446744073709551615h",
        ] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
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
            "512m",
            "1š",
            "99999999999999999999",
            "18446744073709551615GiB",
        ] {
            assert_eq!(parse_size(text), None, "{text}");
        }
    }
}
