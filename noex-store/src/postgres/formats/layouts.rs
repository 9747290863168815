//! Pure: the byte layouts that both Rust and SQL read.
//!
//! Each macro expands to a literal, so that `concat!` can put it into SQL. Positions count from 1, as
//! in `substr`. The values of columns are in [`stored`](noex_durable::backend::stored).

/// The header of a [patch](super::patch). Its *head* is all that precedes the digest of the base.
macro_rules! patch_layout {
    (hex_mark) => {
        "c1dbffff"
    };
    (mark_size) => {
        4
    };
    (state_size_at) => {
        5
    };
    (state_size_size) => {
        4
    };
    (head_size) => {
        16
    };
    (base_digest_at) => {
        17
    };
    (digest_size) => {
        8
    };
}
pub(crate) use patch_layout;

/// The key of a node's row in the roster: a prefix, and the number of its lease.
macro_rules! roster_layout {
    (hex_prefix) => {
        "ff"
    };
}
pub(crate) use roster_layout;

/// The key of a [remnant](noex_durable::backend::Key::remnant): a prefix, and a hash.
macro_rules! remnant_layout {
    (hex_prefix) => {
        "c0"
    };
    (size) => {
        17
    };
}
pub(crate) use remnant_layout;

/// The data of a timer: a MessagePack map. Its first field can be the time of the last run.
macro_rules! timer_layout {
    (hex_with_run) => {
        "83a472616e67cf"
    };
    (hex_without_run) => {
        "82"
    };
    (before_time) => {
        7
    };
    (field_size) => {
        14
    };
    (field_end) => {
        15
    };
    (size_max) => {
        262_144
    };
}
pub(crate) use timer_layout;

/// The bounds of lanes, and where the lane of a job has that of its owner.
macro_rules! lane_layout {
    (hex_after_timers) => {
        "01"
    };
    (hex_after_all) => {
        "ff"
    };
    (owner_at) => {
        19
    };
}
pub(crate) use lane_layout;

/// The parameter of an outside insert: three numbers, and then the kind, the key and the data.
macro_rules! outside_layout {
    (number_size) => {
        4
    };
    (slot_at) => {
        1
    };
    (kind_size_at) => {
        5
    };
    (key_size_at) => {
        9
    };
    (kind_at) => {
        13
    };
}
pub(crate) use outside_layout;

/// Returns the bytes that a `hex_` literal stands for.
pub(crate) const fn from_hex<const N: usize>(hex: &str) -> [u8; N] {
    assert!(hex.len() == 2 * N, "each byte has two digits");
    let mut bytes = [0; N];
    let mut index = 0;
    while index < hex.len() {
        let digit = (hex.as_bytes()[index] as char).to_digit(16);
        bytes[index / 2] = bytes[index / 2] * 16 + digit.expect("the literal is hexadecimal") as u8;
        index += 1;
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::hash::RandomState;

    use noex_durable::backend::Key;

    use super::super::patch::{Base, head_of};
    use super::from_hex;

    #[test]
    fn sql_finds_the_fields_of_a_patch() {
        let state = [7; 3_000];
        let (_base, patch) = Base::new(&state, RandomState::new());
        let substr = |at: usize, size: usize| &patch[at - 1..][..size];
        let head = head_of(&state);
        assert_eq!(
            substr(1, patch_layout!(mark_size)),
            [0xc1, 0xdb, 0xff, 0xff]
        );
        assert_eq!(substr(1, patch_layout!(head_size)), head);
        let size = substr(patch_layout!(state_size_at), patch_layout!(state_size_size));
        assert_eq!(size, 3_000_u32.to_be_bytes());
        let digest = substr(patch_layout!(base_digest_at), patch_layout!(digest_size));
        assert!(head.ends_with(digest));
    }

    #[test]
    fn sql_recognizes_a_remnant() {
        let key = Key::claim(b"any").remnant().key.0;
        assert_eq!(key.len(), remnant_layout!(size));
        assert_eq!(key[..1], from_hex::<1>(remnant_layout!(hex_prefix)));
    }
}
