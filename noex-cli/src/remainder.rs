//! Pure: `Remainder`, what has yet to move after a change of a share.

use noex_core::Share;
use noex_durable::job_function_of;
use serde::Deserialize;

/// What one host has on its node, compared with the node's share.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Holding {
    name: String,
    missing: usize,
    leaving: usize,
    residents: usize,
    staying: usize,
    standing_in: usize,
}

#[derive(Default)]
pub(crate) struct Remainder {
    /// Whether the command ignores what no other node can take.
    unless_last: bool,
    pub(crate) lines: Vec<String>,
    /// Whether a line is about something that the command waits for.
    pub(crate) is_pending: bool,
    /// Whether a node no longer has the share, so that waiting can't help.
    pub(crate) is_overruled: bool,
}

impl Remainder {
    pub(crate) fn new(unless_last: bool) -> Self {
        Self {
            unless_last,
            ..Self::default()
        }
    }

    pub(crate) fn add(&mut self, node: &str, share: Share, holdings: &[Holding]) {
        let Some(slots) = share.slots() else {
            return;
        };
        // A canary keeps its new types for as long as it runs. A drained node must become empty.
        let must_be_empty = slots == 0;

        for holding in holdings {
            let (host, items) = holding.words();
            let residents = match job_function_of(&holding.name) {
                Some(_) => ["job", "jobs"],
                None => ["entity", "entities"],
            };
            for (count, [one, many], state, is_awaited) in [
                (holding.missing, items, "to come", true),
                (holding.leaving, items, "to leave", true),
                (holding.residents, residents, "still running", true),
                (holding.staying, items, "that can't move", must_be_empty),
                (
                    holding.standing_in,
                    items,
                    "that no ordinary node can run",
                    must_be_empty && !self.unless_last,
                ),
            ] {
                if count > 0 {
                    let noun = if count == 1 { one } else { many };
                    self.lines
                        .push(format!("{node}: {host}: {count} {noun} {state}"));
                    self.is_pending |= is_awaited;
                }
            }
        }
    }

    /// Lists the singletons of a node. They never move, so the command does not wait for them.
    pub(crate) fn add_singletons(&mut self, node: &str, share: Share, names: &[String]) {
        if share != Share::OFF {
            for name in names {
                self.lines.push(format!(
                    "{node}: singleton {name} stays until the node stops"
                ));
            }
        }
    }

    pub(crate) fn wait_for(&mut self, line: String) {
        self.lines.push(line);
        self.is_pending = true;
    }

    pub(crate) fn overrule(&mut self, line: String) {
        self.wait_for(line);
        self.is_overruled = true;
    }
}

impl Holding {
    /// Returns the name of the type or the supervisor, and the words for one item and for several.
    fn words(&self) -> (&str, [&'static str; 2]) {
        if let Some(protocol) = self.name.strip_prefix("entity:") {
            (protocol, ["slot", "slots"])
        } else if let Some(owner) = job_function_of(&self.name) {
            (owner, ["job queue", "job queues"])
        } else {
            (&self.name, ["child", "children"])
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn left(share: &str, host: &str, field: &str) -> Remainder {
        let holding = from_value(json!({ "name": host, field: 1 })).unwrap();
        let mut left = Remainder::default();
        left.add("a", share.parse().unwrap(), &[holding]);
        left
    }

    #[test]
    fn only_a_drained_node_is_awaited_until_it_is_empty() {
        let waits =
            |field| ["0%", "1%", "off"].map(|share| left(share, "entity:cart", field).is_pending);
        assert_eq!(waits("held"), [false; 3]);
        for field in ["missing", "leaving", "residents"] {
            assert_eq!(waits(field), [true, true, false]);
        }
        for field in ["staying", "standing_in"] {
            assert_eq!(waits(field), [true, false, false]);
        }
    }

    #[test]
    fn the_last_node_still_waits_for_all_that_another_one_can_take() {
        for (field, is_pending) in [
            ("standing_in", false),
            ("leaving", true),
            ("residents", true),
        ] {
            let holding = from_value(json!({ "name": "entity:cart", field: 1 })).unwrap();
            let mut left = Remainder::new(true);
            left.add("a", Share::percent(0.0), &[holding]);
            assert_eq!(
                (left.lines.len(), left.is_pending),
                (1, is_pending),
                "{field}"
            );
        }
    }

    #[test]
    fn a_singleton_is_named_but_not_awaited() {
        let mut left = Remainder::default();
        left.add_singletons("a", Share::OFF, &["cashier".into()]);
        left.add_singletons("a", Share::percent(0.0), &["clerk".into()]);
        assert_eq!(
            left.lines,
            ["a: singleton clerk stays until the node stops"]
        );
        assert!(!left.is_pending);
    }

    #[test]
    fn what_is_left_is_listed_by_its_kind() {
        for (host, field, line) in [
            ("entity:cart", "staying", "a: cart: 1 slot that can't move"),
            ("noex.job:cart", "leaving", "a: cart: 1 job queue to leave"),
            ("noex.job:cart", "residents", "a: cart: 1 job still running"),
            ("pool", "leaving", "a: pool: 1 child to leave"),
        ] {
            assert_eq!(left("1%", host, field).lines, [line]);
        }
    }
}
