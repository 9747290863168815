//! What some crates may know, and what the layers within a crate may import.

use std::collections::BTreeSet;

use crate::events::library;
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
fn supervisors_know_no_store() {
    assert!(!Files::read().0["noex-supervisor/Cargo.toml"].contains("noex-durable"));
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

/// Returns the modules that a `lib.rs` or a `mod.rs` declares, in their order.
fn modules(text: &str) -> Vec<&str> {
    let lines = text.lines().filter(|line| !line.starts_with("//"));
    lines
        .filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'))
        .collect()
}

/// The layers of `noex-core` below that of processes, which has all other modules.
const CORE_LAYERS: [&[&str]; 2] = [
    &["sync", "cores", "sorted"],
    &["id", "exit", "panic", "codec", "key"],
];

/// The files of these layers that import from a higher one, and what they import.
const CORE_EXCEPTIONS: [(&str, &[&str]); 4] = [
    ("panic.rs", &["log", "report"]),
    ("codec/scope.rs", &["call", "effects", "node", "process"]),
    ("codec/large.rs", &["task"]),
    (
        "codec/evolution/dropped_arguments.rs",
        &["explorer", "report"],
    ),
];

/// Returns the layer of a path within `noex-core`, with `/` or `::` as its separator.
fn core_layer(path: &str) -> usize {
    // `CallError` is a plain value that must keep its path. Payloads belong to calls.
    let values = ["call/error.rs", "call::CallError", "exit_reason_from"];
    if values.iter().any(|value| path.starts_with(value)) {
        return 1;
    }
    if path.starts_with("codec/payload") || path.starts_with("codec::payload") {
        return CORE_LAYERS.len();
    }
    let module = words(path).next().expect("a path has a first word");
    let layer = CORE_LAYERS.iter().position(|it| it.contains(&module));
    layer.unwrap_or(CORE_LAYERS.len())
}

#[test]
fn the_formats_of_the_core_know_no_processes() {
    let files = Files::read();
    assert!(modules(&files.0["noex-core/src/lib.rs"]).starts_with(&CORE_LAYERS.concat()));

    let mut upward = Vec::new();
    for (path, code) in library(&files) {
        let Some(file) = path.strip_prefix("noex-core/src/") else {
            continue;
        };
        let layer = core_layer(file);
        if layer == CORE_LAYERS.len() {
            continue;
        }
        // Such paths would hide their layer.
        let to_root = "super::".repeat(file.trim_end_matches("/mod.rs").split('/').count());
        assert!(!code.contains(&to_root), "{path}");
        assert!(!code.contains("super::payload"), "{path}");

        for rest in code.replace("$crate::", "").split("crate::").skip(1) {
            if core_layer(rest) > layer {
                upward.push(format!("{file}: {}", words(rest).next().unwrap()));
            }
        }
    }

    let mut allowed = Vec::new();
    for (file, modules) in CORE_EXCEPTIONS {
        allowed.extend(modules.iter().map(|module| format!("{file}: {module}")));
    }
    assert_eq!(BTreeSet::from_iter(upward), BTreeSet::from_iter(allowed));
}

#[test]
fn the_core_names_no_crate_above_it() {
    let files = Files::read();
    for (path, code) in library(&files).filter(|(path, _)| path.starts_with("noex-core/")) {
        let is_crate = |word: &&str| {
            let manifest = format!("{}/Cargo.toml", word.replace('_', "-"));
            word.starts_with("noex_") && files.0.contains_key(&manifest)
        };
        let upper = words(&code).filter(is_crate).find(|it| *it != "noex_core");
        assert_eq!(upper, None, "{path}");
    }
}

#[test]
fn each_module_of_noex_durable_imports_only_the_floors_below_it() {
    let files = Files::read();
    let floors = modules(&files.0["noex-durable/src/lib.rs"]);
    assert_eq!(floors[..3], ["backend", "blame", "leases"]);
    assert!(floors.ends_with(&["store", "tools"]));

    let mut imports = 0;
    for (path, text) in files.rust() {
        let Some(inner) = path.strip_prefix("noex-durable/src/") else {
            continue;
        };
        let module = words(inner).next().unwrap();
        let Some(floor) = floors.iter().position(|floor| *floor == module) else {
            assert_eq!(module, "lib");
            continue;
        };
        for line in text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
        {
            // A name that `lib.rs` exports, or a path that climbs to it, would hide its floor.
            let to_root = "super::".repeat(inner.trim_end_matches("/mod.rs").split('/').count());
            assert!(
                !line.starts_with(&format!("use {to_root}")),
                "{path}: {line}"
            );
            for rest in line.split("crate::").skip(1) {
                imports += 1;
                let imported = rest.split("::").next().unwrap();
                assert!(floors[..=floor].contains(&imported), "{path}: {line}");
            }
        }
    }
    assert!(imports > 0);
}

const ENTITY: &str = "noex-placement/src/entity/";

#[test]
fn each_file_of_entities_imports_only_the_floors_and_the_files_below_it() {
    let files = Files::read();
    let floors = modules(&files.0[&format!("{ENTITY}mod.rs")]);
    assert_eq!(floors[..3], ["address", "table", "moves"]);
    assert_eq!(floors.last(), Some(&"api"));

    let mut imports = 0;
    for (path, text) in files.rust() {
        let Some(inner) = path.strip_prefix(ENTITY).filter(|it| *it != "mod.rs") else {
            continue;
        };
        let (folder, file) = inner.split_once('/').expect("each file is on a floor");
        let floor = floors.iter().position(|floor| *floor == folder).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap();
        assert!(!code.contains("super::super"), "{path}");
        for rest in code.split("crate::entity::").skip(1) {
            imports += 1;
            let imported = words(rest).next().expect("an import names something");
            assert!(floors[..floor].contains(&imported), "{path}: `{imported}`");
        }

        if folder != "api" && file != "mod.rs" {
            assert_imports_only_earlier_siblings(&files, path, code);
        }
    }
    assert!(imports > 0);
}

#[test]
fn the_two_sides_of_connections_import_nothing_from_each_other() {
    let files = Files::read();
    let mut imports = 0;
    for (path, text) in files.rust() {
        let inner = path.strip_prefix("noex-gen-server/src/connections/");
        if !inner.is_some_and(|inner| inner.contains('/')) {
            continue;
        }
        assert!(!text.contains("super::super"), "{path}");
        let shared = [
            "message",
            "local_push",
            "client_monitor",
            "ClientId",
            "Counts",
        ];
        for rest in text.split("use crate::connections::").skip(1) {
            imports += 1;
            let imported = words(rest).find(|word| !word.is_empty()).unwrap();
            assert!(shared.contains(&imported), "{path}: `{imported}`");
        }
    }
    assert!(imports > 0);
}

const DASHBOARD: &str = "noex-observe/src/dashboard/";

#[test]
fn each_file_of_the_dashboard_imports_only_the_floors_and_the_files_below_it() {
    let files = Files::read();
    let floors = modules(&files.0[&format!("{DASHBOARD}mod.rs")]);
    assert_eq!(floors[..4], ["report", "recording", "verdict", "problems"]);
    assert_eq!(floors.last(), Some(&"api"));

    let mut imports = 0;
    for (path, text) in files.rust() {
        let Some(inner) = path.strip_prefix(DASHBOARD) else {
            continue;
        };
        if inner.ends_with("mod.rs") || inner.ends_with("tests.rs") {
            continue;
        }
        let module = words(inner).next().unwrap();
        let floor = floors.iter().position(|floor| *floor == module).unwrap();
        let code = text.split("#[cfg(test)]").next().unwrap();
        for rest in code.split("crate::dashboard::").skip(1) {
            imports += 1;
            let imported = words(rest).next().expect("an import names something");
            assert!(floors[..floor].contains(&imported), "{path}: `{imported}`");
        }
        assert_imports_only_earlier_siblings(&files, path, code);
    }
    assert!(imports > 0);
}

const POSTGRES: &str = "noex-store/src/postgres/";

#[test]
fn each_file_of_the_postgres_store_imports_only_the_floors_and_the_files_below_it() {
    let files = Files::read();
    let floors = modules(&files.0[&format!("{POSTGRES}mod.rs")]);
    assert_eq!(floors[..2], ["formats", "statements"]);
    assert!(floors.ends_with(&["store", "tools"]));

    let mut imports = 0;
    for (path, text) in files.rust() {
        let Some(inner) = path
            .strip_prefix(POSTGRES)
            .filter(|it| !it.ends_with("mod.rs"))
        else {
            continue;
        };
        let (folder, _file) = inner.split_once('/').expect("each file is on a floor");
        let floor = floors.iter().position(|floor| *floor == folder).unwrap();
        let lines = text.split("#[cfg(test)]").next().unwrap().lines();
        let code = Vec::from_iter(lines.filter(|line| !line.trim_start().starts_with("//")));
        // A macro names the macros of its own file by their full path.
        let own = inner.trim_end_matches(".rs").replace('/', "::");
        let code = code
            .join("\n")
            .replace(&format!("$crate::postgres::{own}::"), "");
        for rest in code.split("crate::postgres::").skip(1) {
            imports += 1;
            let imported = words(rest).next().expect("an import names something");
            assert!(floors[..floor].contains(&imported), "{path}: `{imported}`");
        }
        assert_imports_only_earlier_siblings(&files, path, &code);
    }
    assert!(imports > 0);
}

/// Checks that each `super::` in `code` names a file that its `mod.rs` declares before `path`.
fn assert_imports_only_earlier_siblings(files: &Files, path: &str, code: &str) {
    let (folder, file) = path.rsplit_once('/').expect("a module is in a folder");
    let siblings = modules(&files.0[&format!("{folder}/mod.rs")]);
    let own = file.trim_end_matches(".rs");
    let place = siblings
        .iter()
        .position(|it| *it == own)
        .expect("its folder lists it");
    assert!(!code.contains("super::super"), "{path}");
    for rest in code.split("super::").skip(1) {
        let imported = match rest.strip_prefix('{') {
            Some(list) => list.split('}').next().expect("a split has a first part"),
            None => words(rest).next().expect("an import names something"),
        };
        for sibling in words(imported).filter(|word| !word.is_empty()) {
            assert!(siblings[..place].contains(&sibling), "{path}: `{sibling}`");
        }
    }
}
