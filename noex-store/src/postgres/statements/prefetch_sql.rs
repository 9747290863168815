//! Pure: the script that reads the pages of many states concurrently.
//!
//! The keys are part of its text. Only a request without parameters can have several statements, so
//! that no other request on the connection runs with these settings.

use std::collections::BTreeMap;

use noex_durable::backend::Key;

use super::settings;

/// Returns statements that must run in one transaction. `namespace` is the quoted name of the
/// database schema.
pub(crate) fn script(namespace: &str, keys: &[&Key]) -> String {
    let mut kinds: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for key in keys {
        kinds.entry(&key.kind).or_default().push(hex(&key.key.0));
    }

    // `count(*)` could skip the pages. The subqueries keep the planner from estimating each value.
    let mut scans = Vec::new();
    for (kind, keys) in kinds {
        scans.push(format!(
            "SELECT count(version) FROM {namespace}.noex_state
            WHERE kind = (SELECT convert_from(decode('{}', 'hex'), 'UTF8'))
                AND key = ANY (ARRAY(SELECT decode(unnest(string_to_array('{}', ',')), 'hex')))",
            hex(kind.as_bytes()),
            keys.join(",")
        ));
    }
    format!(
        "{}; {}",
        settings::for_prefetch(),
        scans.join(" UNION ALL ")
    )
}

fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    let mut text = String::with_capacity(2 * bytes.len());
    for byte in bytes {
        text.push(DIGITS[usize::from(byte >> 4)].into());
        text.push(DIGITS[usize::from(byte & 0xf)].into());
    }
    text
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
    fn each_kind_has_one_scan_and_all_values_are_hexadecimal() {
        let keys = [key("a'", b"';"), key("b", b"\xff\0"), key("a'", b"\\")];
        let script = script("public", &Vec::from_iter(&keys));
        let scans = Vec::from_iter(script.split("UNION ALL"));
        assert_eq!(scans.len(), 2);
        assert!(scans[0].contains("'6127'") && scans[0].contains("'273b,5c'"));
        assert!(scans[1].contains("'62'") && scans[1].contains("'ff00'"));
    }
}
