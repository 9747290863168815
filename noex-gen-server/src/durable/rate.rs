//! Pure: `Rate`, how many attempts of a job may begin in a unit of time.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

const HINT: &str = "a rate is a whole number above zero, and one of the units `s`, `min` and `h`: \
                    write \"10/s\", \"600/min\" or \"50/h\"";

/// A rate, such as `10/s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Rate {
    count: u32,
    unit: Unit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Second = 1,
    Minute = 60,
    Hour = 3_600,
}

impl Rate {
    /// Parses the text in an attribute.
    ///
    /// # Panics
    /// Panics, at compile time, if `text` is not a rate.
    #[must_use]
    #[track_caller]
    pub const fn declared(text: &str) -> Self {
        Self::parse(text).expect(HINT)
    }

    /// Returns the time between two beginnings.
    #[must_use]
    pub const fn interval(self) -> Duration {
        Duration::from_micros((self.unit as u64 * 1_000_000).div_ceil(self.count as u64))
    }

    const fn parse(text: &str) -> Option<Self> {
        let mut rest = text.as_bytes();
        let mut count = 0_u64;
        while let [digit @ b'0'..=b'9', later @ ..] = rest
            && count <= u32::MAX as u64
        {
            count = count * 10 + (*digit - b'0') as u64;
            rest = later;
        }
        let unit = match rest {
            b"/s" => Unit::Second,
            b"/min" => Unit::Minute,
            b"/h" => Unit::Hour,
            _ => return None,
        };
        if count == 0 || count > u32::MAX as u64 {
            return None;
        }
        let count = count as u32;
        Some(Self { count, unit })
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text).ok_or_else(|| format!("{text:?} is not valid; {HINT}"))
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = match self.unit {
            Unit::Second => "s",
            Unit::Minute => "min",
            Unit::Hour => "h",
        };
        write!(f, "{}/{unit}", self.count)
    }
}

impl TryFrom<String> for Rate {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Rate> for String {
    fn from(rate: Rate) -> Self {
        rate.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_printed_as_it_is_written_and_its_interval_is_rounded_up() {
        for (text, micros) in [("3/s", 333_334), ("600/min", 100_000), ("4294967295/h", 1)] {
            let rate = Rate::declared(text);
            assert_eq!(rate.to_string(), text);
            assert_eq!(rate.interval(), Duration::from_micros(micros));
        }
    }

    #[test]
    fn any_other_text_gets_the_hint() {
        let huge = "99999999999999999999999/s";
        for text in [
            "", "10", "/s", "0/s", "1.5/s", "-1/s", "10/d", "10/m", "10 / s", huge,
        ] {
            assert!(text.parse::<Rate>().unwrap_err().ends_with(HINT), "{text}");
        }
    }
}
