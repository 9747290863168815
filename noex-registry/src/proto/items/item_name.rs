//! Pure: `HostName` and `SlotName`, the kinds of the names that belong to hosts.
//!
//! A name is sent as a text, so its kind is part of that text. Only this file knows how.

use std::fmt;

/// The number of slots of each entity type.
pub(crate) const SLOTS: usize = 1_024;

const ENTITIES_PREFIX: &str = "entity:";

/// The name that the hosts of the same items share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::exhaustive_enums, reason = "`noex` does not export it")]
pub enum HostName<'a> {
    /// The hosts of an entity type. Written as `entity:PROTOCOL`.
    Entities {
        /// The protocol name of the entity type.
        protocol: &'a str,
    },
    /// A distributed supervisor, with the name that the program has given to it.
    Supervisor(&'a str),
}

impl<'a> HostName<'a> {
    /// Reads a name that was written with `Display`.
    #[must_use]
    pub fn parse(name: &'a str) -> Self {
        match name.strip_prefix(ENTITIES_PREFIX) {
            Some(protocol) => Self::Entities { protocol },
            None => Self::Supervisor(name),
        }
    }
}

impl fmt::Display for HostName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Entities { protocol } => write!(f, "{ENTITIES_PREFIX}{protocol}"),
            Self::Supervisor(name) => f.write_str(name),
        }
    }
}

/// The name of a slot of an entity type. Written as `entity:PROTOCOL/SLOT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SlotName<'a> {
    /// The [`HostName`] of the entity type, as a text.
    pub(crate) hosts: &'a str,
    pub(crate) slot: usize,
}

impl<'a> SlotName<'a> {
    /// Returns `None` if `name` is not that of a slot.
    pub(crate) fn parse(name: &'a str) -> Option<Self> {
        if let HostName::Supervisor(_) = HostName::parse(name) {
            return None;
        }
        let (hosts, digits) = name.rsplit_once('/')?;
        // Only one spelling of a number is a slot, because the name is made from the number again.
        if !matches!(digits.as_bytes(), [b'0'] | [b'1'..=b'9', ..]) {
            return None;
        }
        match digits.parse() {
            Ok(slot) if slot < SLOTS => Some(Self { hosts, slot }),
            Ok(_) | Err(_) => None,
        }
    }
}

impl fmt::Display for SlotName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.hosts, self.slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_host_is_written_as_other_nodes_expect_it() {
        let entities = HostName::Entities { protocol: "cart" };
        let supervisor = HostName::Supervisor("workers");
        for (name, text) in [(entities, "entity:cart"), (supervisor, "workers")] {
            assert_eq!(name.to_string(), text);
            assert_eq!(HostName::parse(text), name);
        }
    }

    #[test]
    fn only_the_plain_number_of_a_slot_makes_the_name_of_a_slot() {
        for text in ["entity:cart/0", "entity:a/b/1023"] {
            assert_eq!(SlotName::parse(text).unwrap().to_string(), text);
        }
        for text in [
            "cart/1",
            "entity:cart",
            "entity:a/01",
            "entity:a/+1",
            "entity:a/1024",
        ] {
            assert_eq!(SlotName::parse(text), None, "{text}");
        }
    }
}
