//! Pure: `ShareOrder`, a request to read or change shares, and the nodes that it selects.

use std::collections::{BTreeMap, BTreeSet};

use noex_core::setting::clean;
use noex_core::{NodeId, Share};
use serde::Deserialize;

use crate::dashboard::report::briefs::Brief;

/// The maximum number of nodes or versions that an error lists.
const LISTED_MAX: usize = 20;

#[derive(Debug, Deserialize)]
pub(super) struct ShareOrder {
    pub(super) share: Option<String>,
    pub(super) node: Option<String>,
    pub(super) version: Option<String>,
}

/// Returns the node with this name or id.
pub(super) fn node_called(name: &str, nodes: &[NodeId]) -> Result<NodeId, String> {
    let name = clean(name);
    let is_meant = |id: &&NodeId| id.name() == name || id.to_string() == name;
    let found = Vec::from_iter(nodes.iter().filter(is_meant));
    match found[..] {
        [id] => Ok(id.clone()),
        [] => {
            let names = list(nodes.iter().map(NodeId::name));
            Err(format!(
                "no running node is called {name}; the nodes are {names}"
            ))
        }
        _ => {
            let ids = list(found.iter());
            Err(format!(
                "several nodes are called {name}; give one of the ids {ids}"
            ))
        }
    }
}

/// Returns the nodes with this version, which may begin with the name of the program.
pub(super) fn nodes_running(
    version: &str,
    share: Option<Share>,
    briefs: &BTreeMap<&NodeId, &Brief>,
) -> Result<Vec<NodeId>, String> {
    let version = clean(version);
    let is_meant = |program: &String| has_version(program, version);
    let mut found = briefs.clone();
    found.retain(|_, brief| brief.program().is_some_and(is_meant));

    let programs = BTreeSet::from_iter(found.values().filter_map(|brief| brief.program()));
    if programs.is_empty() {
        let known = list(
            briefs
                .values()
                .map(|brief| brief.program().map_or("unknown", String::as_str)),
        );
        return Err(format!(
            "no node runs the version {version}, unless it is frozen or cut off, and then it keeps \
             its share; the versions are {known}"
        ));
    }
    if programs.len() > 1 {
        let names = list(programs.iter());
        return Err(format!(
            "several programs have the version {version}; give one of {names}"
        ));
    }

    if share.is_some_and(|share| share != Share::OFF) {
        if found.len() == briefs.len() {
            return Err(format!(
                "every node runs the version {version}, so no ordinary node would be left; choose \
                 a node, or give the new build another NOEX_PROGRAM_VERSION"
            ));
        }
        let mut ordinary = briefs.clone();
        ordinary.retain(|_, brief| brief.share() == Share::OFF);
        if !ordinary.is_empty() && ordinary.keys().all(|id| found.contains_key(id)) {
            return Err(format!(
                "every ordinary node runs the version {version}, so the nodes with a share would \
                 get all keys; check the version, or set their share to `off` first"
            ));
        }
    }
    Ok(found.into_keys().cloned().collect())
}

/// Returns `true` if `version` is that of `program`, with or without the name of the program.
pub(super) fn has_version(program: &str, version: &str) -> bool {
    program == version || program.ends_with(&format!(" {version}"))
}

fn list(items: impl Iterator<Item = impl ToString>) -> String {
    let mut texts = Vec::from_iter(BTreeSet::from_iter(items.map(|item| item.to_string())));
    if texts.len() > LISTED_MAX {
        texts.truncate(LISTED_MAX);
        texts.push("…".into());
    }
    texts.join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn ids() -> [NodeId; 3] {
        ["a@h:1", "b@h:2", "b@h:3"].map(|id| id.parse().unwrap())
    }

    fn running(version: &str, share: &str, programs: [&str; 3]) -> Result<Vec<NodeId>, String> {
        let ids = ids();
        let briefs = programs.map(|program| {
            let share = if program == "canary" { "1%" } else { "off" };
            let brief =
                json!({ "versions": { "program": program }, "standing": { "share": share } });
            from_value::<Brief>(brief).unwrap()
        });
        nodes_running(
            version,
            share.parse().ok(),
            &ids.iter().zip(&briefs).collect(),
        )
    }

    #[test]
    fn a_node_is_found_by_its_id_or_by_a_name_that_no_other_has() {
        let find = |name| node_called(name, &ids());
        assert_eq!(find("'a'\n").unwrap(), ids()[0]);
        assert_eq!(find("b@h:3").unwrap(), ids()[2]);
        assert!(find("b").unwrap_err().ends_with("the ids b@h:2, b@h:3"));
        assert!(find("").unwrap_err().ends_with("the nodes are a, b"));
    }

    #[test]
    fn a_version_must_match_as_a_whole() {
        let find = |version| running(version, "1%", ["shop 11.5", "shop 1.5", "shop 1.5"]);
        for version in ["1.5", "shop 1.5", "\"1.5\"\r\n"] {
            assert_eq!(find(version).unwrap(), ids()[1..]);
        }
        for version in ["1", "5", "shop", ""] {
            assert!(
                find(version)
                    .unwrap_err()
                    .ends_with("are shop 1.5, shop 11.5")
            );
        }
    }

    #[test]
    fn the_version_of_two_programs_needs_a_name() {
        let error = running("2", "1%", ["shop 1", "shop 2", "mail 2"]).unwrap_err();
        assert!(error.ends_with("one of mail 2, shop 2"));
    }

    #[test]
    fn a_mistaken_version_does_not_give_all_keys_to_the_canary() {
        let take_back = |version| running(version, "0%", ["1", "1", "canary"]);
        assert!(take_back("1").unwrap_err().starts_with("every ordinary"));
        assert_eq!(take_back("canary").unwrap(), ids()[2..]);
    }

    #[test]
    fn the_version_of_all_nodes_can_only_become_ordinary() {
        assert!(
            running("2", "0%", ["2"; 3])
                .unwrap_err()
                .starts_with("every node")
        );
        assert_eq!(running("2", "off", ["2"; 3]).unwrap(), ids());
    }
}
