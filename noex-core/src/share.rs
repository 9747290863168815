//! `Share`: the part of the keys that a node runs.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::setting;

/// The number of slots of an entity type.
const SLOTS: f64 = 1_024.0;

/// The fraction of the entity keys that a node is responsible for. A share is used to run a node as
/// a canary, or to drain it.
///
/// Entity keys are grouped into slots. A share always covers the lowest-numbered slots of every
/// entity type. It therefore covers the same keys for all types, and increasing a share only adds
/// keys. Nodes with the same share divide those slots among themselves. A node without a share is
/// called an *ordinary* node.
///
/// # Examples
/// ```
/// use noex::Share;
///
/// assert_eq!("1%".parse(), Ok(Share::percent(1.0)));
/// assert_eq!("off".parse(), Ok(Share::OFF));
/// assert_eq!(Share::percent(1.0).slots(), Some(10));
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Share(Option<f64>);

// A share is never NaN.
impl Eq for Share {}

/// The reason why a string or a number is not a valid [`Share`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ShareError {
    /// The percent sign is missing. A bare number, such as `1`, could be a percentage or a
    /// fraction.
    #[error("the percent sign is missing: write a share such as 1%")]
    NoPercentSign,
    /// The number contains a comma.
    #[error("write a decimal point instead of the comma, as in 1.5%")]
    Comma,
    /// The number is not between 0 and 100.
    #[error("a share must be between 0% and 100%")]
    OutOfRange,
    /// The share is greater than 0%, but too small to cover any keys.
    #[error("the share is smaller than one of the 1,024 slots: write 0%, or at least 0.1%")]
    BelowOneSlot,
    /// The string is neither a number nor `off`.
    #[error("write a percentage such as 1% or 0.5%, or `off`")]
    Malformed,
}

crate::exit_reason_from!(ShareError);

impl Share {
    /// Makes the node an ordinary node, which is not assigned a fixed share of the entity keys.
    /// This is the default.
    pub const OFF: Self = Self(None);

    /// Creates a share that covers the given percentage of the entity keys, rounded down to a whole
    /// number of slots (groups of keys).
    ///
    /// # Panics
    /// Panics if [`try_percent`](Self::try_percent) would fail.
    #[must_use]
    #[track_caller]
    #[expect(clippy::panic, reason = "`try_percent` is for input")]
    pub fn percent(percent: f64) -> Self {
        match Self::try_percent(percent) {
            Ok(share) => share,
            Err(error) => panic!("invalid share {percent}%: {error}"),
        }
    }

    /// Like [`percent`](Self::percent), but returns an error instead of panicking if the number is
    /// invalid.
    ///
    /// # Errors
    /// Returns [`ShareError::OutOfRange`] or [`ShareError::BelowOneSlot`].
    pub fn try_percent(percent: f64) -> Result<Self, ShareError> {
        if !(0.0..=100.0).contains(&percent) {
            return Err(ShareError::OutOfRange);
        }
        // Zero can have a sign.
        let share = Self(Some(percent.abs()));
        if percent > 0.0 && share.slots() == Some(0) {
            return Err(ShareError::BelowOneSlot);
        }
        Ok(share)
    }

    /// Reads the share from the `NOEX_SHARE` environment variable. Returns [`OFF`](Self::OFF) if
    /// that variable is unset or empty.
    ///
    /// # Errors
    /// Returns [`ShareError`] if the value is not a valid share.
    pub fn from_env() -> Result<Self, ShareError> {
        match setting::variable("NOEX_SHARE") {
            Ok(Some(text)) => text.parse(),
            Ok(None) => Ok(Self::OFF),
            Err(_not_text) => Err(ShareError::Malformed),
        }
    }

    /// Returns the percentage, or `None` for [`OFF`](Self::OFF).
    #[must_use]
    pub const fn as_percent(self) -> Option<f64> {
        self.0
    }

    /// Returns how many of the 1,024 slots the share covers, or `None` for [`OFF`](Self::OFF).
    #[must_use]
    pub fn slots(self) -> Option<u16> {
        self.0.map(|percent| (percent * SLOTS / 100.0) as u16)
    }
}

impl FromStr for Share {
    type Err = ShareError;

    fn from_str(text: &str) -> Result<Self, ShareError> {
        let text = setting::clean(text);
        if text.eq_ignore_ascii_case("off") {
            return Ok(Self::OFF);
        }
        let number = text.strip_suffix('%').unwrap_or(text).trim_end();
        match number.replace(',', ".").parse() {
            Err(_) => Err(ShareError::Malformed),
            Ok(_) if number.contains(',') => Err(ShareError::Comma),
            Ok(_) if !text.ends_with('%') => Err(ShareError::NoPercentSign),
            Ok(percent) => Self::try_percent(percent),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(percent) => f.pad(&format!("{percent}%")),
            None => f.pad("off"),
        }
    }
}

impl TryFrom<String> for Share {
    type Error = ShareError;

    fn try_from(text: String) -> Result<Self, ShareError> {
        text.parse()
    }
}

impl From<Share> for String {
    fn from(share: Share) -> Self {
        share.to_string()
    }
}
