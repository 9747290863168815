//! Pure: `MemoryLimit`, the memory that a node's process should stay below.

use std::error::Error;
use std::fmt;
use std::str::FromStr;

use noex_core::setting;
use noex_core::units::parse_size;

/// No node runs with less. A smaller number is probably a percentage, or lacks its unit.
const BYTES_MIN: usize = 16 << 20;

/// The part of a container's memory at which [`MemoryLimit::AUTO`] aims.
const AUTO_PERCENT: usize = 80;

/// A soft limit on the memory used by a node's OS process.
///
/// When memory usage is close to this limit, the node must stop an idle durable entity before it
/// starts another one. The default, [`AUTO`](Self::AUTO), never makes an entity wait. See
/// `Node::set_memory_limit`.
///
/// Swapped memory counts, but memory-mapped files don't. A container's limit is read from
/// `memory.max` and `memory.high` of cgroup v2, or from cgroup v1, and a percentage follows it if
/// the container is resized. The metric `noex_memory_limit_bytes` has the resulting size.
///
/// Use a size instead of a percentage if the node logs `no container limit is visible`, as with
/// an ECS task limit on cgroup v2.
///
/// # Near a strict limit
/// From about 85 % of the limit, the node stops one idle durable entity for each one that it
/// starts, and more if memory usage still grows. Resident memory usually doesn't shrink, because
/// the allocator keeps freed memory. Even if something else fills the memory, the node lets a few
/// entities run at a time.
///
/// An entity's size is only known once it is loaded, so the node limits how many it loads
/// concurrently. A burst of new keys can therefore wait even when plenty of memory is free.
/// Entities that the node takes over from another node wait for room too. Timers, alarms and
/// durable messages are delayed meanwhile, which doesn't count as a failed attempt.
///
/// # Entities with plain timers, tasks or streams
/// These entities are spared in a short memory peak, and don't count toward the few that may always
/// run. They are only stopped in these cases:
///
/// - The node has been above its limit for 3 s, and they leave no room for an entity that has to
///   start.
/// - The node has been above its limit for 10 s, and its memory usage is still growing.
/// - The node uses 95 % of the container's memory. The first two rules then apply without their
///   delays.
///
/// # Examples
/// ```
/// use noex::MemoryLimit;
///
/// assert_eq!("80%".parse(), Ok(MemoryLimit::percent(80.0)));
/// assert_eq!("400MiB".parse(), Ok(MemoryLimit::bytes(400 << 20)));
/// assert_eq!("off".parse(), Ok(MemoryLimit::OFF));
/// ```
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct MemoryLimit(Amount);

// A percentage is never NaN.
impl Eq for MemoryLimit {}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
enum Amount {
    #[default]
    Auto,
    Off,
    Percent(f64),
    Bytes(usize),
}

/// Why a string is not a valid [`MemoryLimit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MemoryLimitError {
    /// The percentage is out of range. It must be greater than 0 and at most 100.
    OutOfRange,
    /// The size is below 16 MiB, for example because its unit is missing.
    TooSmall,
    /// The string is not a percentage, a size, `auto` or `off`.
    Malformed,
}

noex_core::exit_reason_from!(MemoryLimitError);

impl MemoryLimit {
    /// The default. In a container with a memory limit, the node stops idle durable entities before
    /// their idle timeout to stay below 80 % of it. It only stops entities that have had no
    /// message for 10 s, and have no client, waiting caller, plain timer, task, stream, group,
    /// monitor or link. It spares entities without an idle timeout, delays no start, and refuses no
    /// call.
    pub const AUTO: Self = Self(Amount::Auto);

    /// No limit.
    pub const OFF: Self = Self(Amount::Off);

    /// Returns a limit expressed as a percentage of the container's memory. Outside a container,
    /// the percentage refers to the machine's memory.
    ///
    /// # Panics
    /// Panics unless `percent` is greater than 0 and at most 100. For user input, use
    /// [`str::parse`].
    #[must_use]
    #[track_caller]
    pub fn percent(percent: f64) -> Self {
        Self::try_percent(percent).expect("a memory limit is above 0% and at most 100%")
    }

    /// Returns a limit of the given number of bytes.
    ///
    /// # Panics
    /// Panics if `bytes` is less than 16 MiB. For user input, use [`str::parse`].
    #[must_use]
    #[track_caller]
    pub fn bytes(bytes: usize) -> Self {
        Self::try_bytes(bytes).expect("a memory limit is at least 16 MiB")
    }

    /// Returns the limit in bytes, if the container or the machine has this `total`. Returns
    /// `None` unless entities have to wait for room under it.
    pub(super) fn in_bytes(self, total: usize) -> Option<usize> {
        match self.0 {
            Amount::Auto | Amount::Off => None,
            Amount::Percent(percent) => {
                Some(((total as f64 * percent / 100.0) as usize).max(BYTES_MIN))
            }
            Amount::Bytes(bytes) => Some(bytes),
        }
    }

    /// Returns the size below which the default tries to stay, in a container with this `total`.
    pub(super) fn auto_bytes(total: usize) -> usize {
        (total / 100 * AUTO_PERCENT).max(BYTES_MIN)
    }

    /// Returns `true` if entities have to wait for room under this limit.
    pub(super) const fn is_strict(self) -> bool {
        matches!(self.0, Amount::Percent(_) | Amount::Bytes(_))
    }

    pub(super) const fn is_percentage(self) -> bool {
        matches!(self.0, Amount::Percent(_))
    }

    fn try_percent(percent: f64) -> Result<Self, MemoryLimitError> {
        if percent > 0.0 && percent <= 100.0 {
            Ok(Self(Amount::Percent(percent)))
        } else {
            Err(MemoryLimitError::OutOfRange)
        }
    }

    const fn try_bytes(bytes: usize) -> Result<Self, MemoryLimitError> {
        if bytes >= BYTES_MIN {
            Ok(Self(Amount::Bytes(bytes)))
        } else {
            Err(MemoryLimitError::TooSmall)
        }
    }
}

impl FromStr for MemoryLimit {
    type Err = MemoryLimitError;

    fn from_str(text: &str) -> Result<Self, MemoryLimitError> {
        let text = setting::clean(text);
        if text.eq_ignore_ascii_case("off") {
            return Ok(Self::OFF);
        }
        if text.eq_ignore_ascii_case("auto") {
            return Ok(Self::AUTO);
        }
        let Some(number) = text.strip_suffix('%') else {
            return Self::try_bytes(parse_size(text).ok_or(MemoryLimitError::Malformed)?);
        };
        match number.trim_end().parse() {
            Ok(percent) => Self::try_percent(percent),
            Err(_) => Err(MemoryLimitError::Malformed),
        }
    }
}

impl fmt::Display for MemoryLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Amount::Auto => f.pad("auto"),
            Amount::Off => f.pad("off"),
            Amount::Percent(percent) => f.pad(&format!("{percent}%")),
            Amount::Bytes(bytes) if bytes.is_multiple_of(1 << 20) => {
                f.pad(&format!("{}MiB", bytes >> 20))
            }
            Amount::Bytes(bytes) => f.pad(&bytes.to_string()),
        }
    }
}

impl MemoryLimitError {
    /// Returns the message.
    #[doc(hidden)]
    #[must_use]
    pub const fn rule(self) -> &'static str {
        match self {
            Self::OutOfRange => "must be above 0% and at most 100%; for no limit, write `off`",
            Self::TooSmall => {
                "is less than 16MiB; add a percent sign or a unit, as in 80% or 400MiB"
            }
            Self::Malformed => {
                "write a percentage such as 80%, a size such as 400MiB or 1.5GiB, or `off`"
            }
        }
    }
}

impl fmt::Display for MemoryLimitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.rule())
    }
}

impl Error for MemoryLimitError {}

#[cfg(test)]
mod tests {
    use super::MemoryLimitError::{Malformed, OutOfRange, TooSmall};
    use super::*;

    #[test]
    fn a_limit_is_a_percentage_or_a_size() {
        for (text, mebibytes) in [
            ("80%", Some(800)),
            ("' 12.5 % '\r", Some(125)),
            ("100%", Some(1_000)),
            ("400MiB", Some(400)),
            ("1.5 Gi", Some(1_536)),
            ("536870912", Some(512)),
            ("OFF", None),
            ("auto", None),
        ] {
            let limit: MemoryLimit = text.parse().unwrap();
            let bytes = limit.in_bytes(1_000 << 20);
            assert_eq!(bytes.map(|bytes| bytes >> 20), mebibytes, "{text}");
            assert_eq!(limit.to_string().parse(), Ok(limit));
        }
    }

    #[test]
    fn any_other_text_is_refused() {
        for (error, texts) in [
            (OutOfRange, &["0%", "-1%", "101%", "NaN%", "inf%"][..]),
            (TooSmall, &["0", "80", "400KiB"]),
            (Malformed, &["0.8", "400MB", "400m", "80,5%", "%", "on"]),
        ] {
            for text in texts {
                assert_eq!(text.parse::<MemoryLimit>(), Err(error), "{text}");
            }
        }
    }
}
