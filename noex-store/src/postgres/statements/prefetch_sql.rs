//! Pure: `Prefetch`, the requests that read the pages of many states concurrently.
//!
//! The scan needs its own settings. Only a script can have several statements, so that no other
//! request on the connection runs with these settings, but a script has no parameters. The server
//! logs the text of a failed request, so the keys must not be in it. A first request therefore
//! binds them as a parameter, and leaves them in a custom setting, from which the script reads them.

use std::collections::BTreeMap;
use std::fmt::Write;

use noex_durable::backend::Key;

use super::settings;

/// Puts the keys `$1` into the setting, for the transaction if `$2` is true, and otherwise for the
/// session. It returns no row.
pub(crate) const SET_KEYS: &str =
    "SELECT WHERE set_config('noex.prefetch_keys', $1::text, $2) IS NULL";

#[derive(Debug)]
pub(crate) struct Prefetch<'a> {
    /// The parameter of [`SET_KEYS`], ordered by kind.
    pub(crate) keys: Vec<&'a [u8]>,
    /// Statements that must run in one transaction, after [`SET_KEYS`] in the same session.
    pub(crate) script: String,
}

impl<'a> Prefetch<'a> {
    /// `namespace` is the quoted name of the database schema.
    pub(crate) fn new(namespace: &str, batch: &[&'a Key]) -> Self {
        let mut kinds: BTreeMap<&str, Vec<&[u8]>> = BTreeMap::new();
        for key in batch {
            kinds.entry(&key.kind).or_default().push(&key.key.0);
        }

        // `count(*)` could skip the pages. The subqueries keep the planner from estimating each
        // value.
        let mut keys = Vec::new();
        let mut scans = Vec::new();
        for (kind, keys_of_kind) in kinds {
            let first = keys.len() + 1;
            keys.extend(keys_of_kind);
            let last = keys.len();
            scans.push(format!(
                "SELECT count(version) FROM {namespace}.noex_state
                WHERE kind = (SELECT convert_from(decode('{}', 'hex'), 'UTF8'))
                    AND key = ANY (ARRAY(SELECT unnest(
                        (current_setting('noex.prefetch_keys')::bytea[])[{first}:{last}]
                    )))",
                hex(kind)
            ));
        }
        let script = format!(
            "{}; {}",
            settings::for_prefetch(),
            scans.join(" UNION ALL ")
        );
        Self { keys, script }
    }
}

fn hex(text: &str) -> String {
    let mut digits = String::new();
    for byte in text.bytes() {
        write!(digits, "{byte:02x}").expect("a string takes any text");
    }
    digits
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(kind: &str, key: &[u8]) -> Key {
        Key {
            kind: kind.into(),
            key: key.into(),
        }
    }

    #[test]
    fn each_kind_is_hexadecimal_and_has_one_scan_of_its_own_keys() {
        let keys = [key("a'", b"1"), key("b", b"2"), key("a'", b"3")];
        let prefetch = Prefetch::new("public", &Vec::from_iter(&keys));
        assert_eq!(prefetch.keys, [b"1", b"3", b"2"]);
        let scans = Vec::from_iter(prefetch.script.split("UNION ALL"));
        assert_eq!(scans.len(), 2);
        assert!(scans[0].contains("'6127'") && scans[0].contains("[1:2]"));
        assert!(scans[1].contains("'62'") && scans[1].contains("[3:3]"));
    }
}
