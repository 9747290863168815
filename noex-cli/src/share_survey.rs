//! Pure: `Survey`, the shares of all nodes, and what an operator should know about them.

use noex_core::Share;
use serde::Deserialize;

/// The response of `/api/shares`.
#[derive(Deserialize)]
#[serde(transparent)]
pub(crate) struct Survey(Vec<Node>);

#[derive(Deserialize)]
struct Node {
    name: String,
    state: State,
    share: Option<Share>,
    /// Whether it runs the version of the command. `None` if that is not known.
    has_version: Option<bool>,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Up,
    /// It is frozen or cut off.
    Away,
    #[serde(other)]
    Ended,
}

impl Survey {
    /// Returns a line for each node of the version that may not have the `wanted` share.
    pub(crate) fn strays(&self, wanted: Share) -> Vec<String> {
        let mut lines = Vec::new();
        for node in &self.0 {
            let name = &node.name;
            match node.state {
                State::Up => {
                    if let Some(share) = node.share
                        && share != wanted
                        && node.has_version == Some(true)
                    {
                        lines.push(format!(
                            "{name}: has this version, but the share {share}; it has just come up, \
                             or another command has set that; repeat the command"
                        ));
                    }
                }
                State::Away if node.has_version != Some(false) => {
                    let share = match node.share {
                        Some(share) => format!("its share, which was {share}"),
                        None => "a share and a version that are not known".to_owned(),
                    };
                    lines.push(format!(
                        "{name}: frozen or cut off; it can return with {share}; kill it, or repeat \
                         the command when it is back"
                    ));
                }
                State::Away | State::Ended => {}
            }
        }
        lines
    }

    /// Returns `true` if the version is known, but none of its nodes is up.
    pub(crate) fn is_version_down(&self) -> bool {
        let mut nodes = Vec::from_iter(&self.0);
        nodes.retain(|node| node.has_version == Some(true));
        !nodes.is_empty() && nodes.iter().all(|node| node.state != State::Up)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// Each node has a name, a state, a share, and `new`, `old` or `?` as its version.
    fn survey(nodes: &[&str]) -> Survey {
        let mut rows = Vec::new();
        for node in nodes {
            let words = Vec::from_iter(node.split(' '));
            let has_version = match words[3] {
                "?" => None,
                version => Some(version == "new"),
            };
            rows.push(json!({
                "name": words[0], "state": words[1], "share": words[2].parse::<Share>().ok(),
                "has_version": has_version,
            }));
        }
        from_value(rows.into()).unwrap()
    }

    fn strays(node: &str) -> Vec<String> {
        survey(&["a up off old", "b up 0% new", node]).strays(Share::percent(0.0))
    }

    #[test]
    fn a_node_that_may_return_with_the_version_is_named() {
        let lines = strays("c away 10% new").join("\n");
        assert!(
            lines.starts_with("c: frozen") && lines.contains("was 10%"),
            "{lines}"
        );
        assert_eq!(strays("c away ? ?").len(), 1);
        for harmless in ["c ended 10% new", "c away 10% old", "c up ? ?"] {
            assert_eq!(strays(harmless), [""; 0], "{harmless}");
        }
    }

    #[test]
    fn a_node_of_the_version_with_another_share_is_named() {
        let lines = strays("c up 10% new").join("\n");
        assert!(
            lines.starts_with("c: has this version, but the share 10%"),
            "{lines}"
        );
    }

    #[test]
    fn a_mistyped_version_is_not_down() {
        let is_down = |node| survey(&["a up off old", node]).is_version_down();
        assert!(is_down("b ended 1% new") && is_down("b away 1% new"));
        assert!(!is_down("b ended 1% old") && !is_down("b ended ? ?") && !is_down("b up 1% new"));
    }
}
