//! What the crates around `noex-durable` may know.

use crate::files::{Files, words};

#[test]
fn servers_know_no_lease_and_no_backend() {
    let files = Files::read();
    let mut checked = 0;
    for (path, text) in files.rust() {
        if !path.starts_with("noex-gen-server/src/") {
            continue;
        }
        checked += 1;
        for word in words(text).flat_map(|word| word.split('_')) {
            let is_forbidden = ["lease", "leases"].contains(&word)
                || word.starts_with("Lease")
                || word.ends_with("Lease")
                || word.to_lowercase().contains("backend");
            assert!(!is_forbidden, "{path}: `{word}` belongs to noex-durable");
        }
    }
    assert!(checked > 0);
}

#[test]
fn a_store_knows_only_what_a_store_must_do() {
    let files = Files::read();
    assert!(!files.0["noex-store/Cargo.toml"].contains("noex-gen-server"));
    let mut imports = 0;
    for (path, text) in files.rust() {
        if !path.starts_with("noex-store/src/") {
            continue;
        }
        for rest in text.split("noex_durable::").skip(1) {
            imports += 1;
            assert!(rest.starts_with("backend"), "{path}: use only `backend`");
        }
    }
    assert!(imports > 0);
}
