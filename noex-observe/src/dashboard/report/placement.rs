//! Pure: `Placement` records which node holds each child or slot of a distributed supervisor, and
//! which children or slots have moved.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use noex_core::NodeId;
use noex_durable::job_function_of;
use noex_gen_server::versions::CatalogEntry;
use noex_placement::DistributedChildInfo;
use noex_registry::HostName;
use serde::{Deserialize, Serialize};

use super::names::{cut, short_type};
use super::time::{MINUTE, Millis};

const SUPERVISORS_MAX: usize = 32;
const ITEMS_MAX: usize = 2_048;
const MOVES_MAX: usize = 20;

/// How long after a move an item is still shown as recently moved.
const MOVED_TIME: Millis = 2 * MINUTE;

/// The placement of the items of one distributed supervisor. An item is a child, or a slot of an
/// entity type.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Placement {
    pub(crate) supervisor: String,
    pub(crate) name: String,
    pub(crate) is_entity: bool,
    /// The Rust type of the entities, which the statistics of calls use as their name.
    #[serde(default)]
    server: Option<String>,
    nodes: Vec<NodeId>,
    /// For each item, the index of its holder in `nodes`.
    pub(crate) holders: Vec<Option<usize>>,
    /// The number of items that had no holder in two updates in a row. Having none in a single
    /// update is normal during a start or a move.
    pub(crate) unplaced: usize,
    /// The number of items beyond [`ITEMS_MAX`], which the other fields leave out.
    #[serde(default)]
    unlisted: usize,
    /// For each child, its id. Empty for slots, which are numbered.
    ids: Vec<String>,
    /// The number of entities in each slot. Empty if the items are children rather than slots.
    pub(crate) sizes: Vec<u32>,
    /// The indices of the items that have moved recently.
    moved: Vec<usize>,
    /// The latest moves between nodes, the newest first.
    moves: Vec<Move>,
    /// For each item, where it was last.
    #[serde(skip)]
    last: Vec<LastHolder>,
}

#[derive(Debug, Clone, Default)]
struct LastHolder {
    node: Option<NodeId>,
    /// When the item moved to `node` from another node.
    moved_at: Option<Millis>,
    /// Whether the item had no holder in the last update.
    is_unplaced: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Move {
    time: Millis,
    from: NodeId,
    to: NodeId,
    count: usize,
}

/// Returns the placement of each supervisor, sorted by descending number of items. A supervisor
/// that has not answered keeps its placement from `before`.
pub(crate) fn update<'a>(
    before: &[Placement],
    supervisors: impl Iterator<Item = &'a String>,
    answers: &BTreeMap<String, Vec<DistributedChildInfo>>,
    slot_sizes: &BTreeMap<&str, Vec<u32>>,
    catalog: &[CatalogEntry],
    now: Millis,
) -> Vec<Placement> {
    let updated = supervisors.take(SUPERVISORS_MAX).filter_map(|supervisor| {
        let before = before
            .iter()
            .find(|placement| placement.supervisor == *supervisor)
            .cloned();
        let Some(children) = answers.get(supervisor) else {
            return before;
        };

        let mut items: Vec<_> = children.iter().take(ITEMS_MAX).collect();
        // Sort by length first, so that the id `9` comes before `10`.
        items.sort_by_key(|item| (item.id.len(), &item.id));

        let mut placement = before.unwrap_or_default();
        placement.supervisor.clone_from(supervisor);
        placement.unlisted = children.len() - items.len();
        if let HostName::Entities { protocol } = HostName::parse(supervisor) {
            placement.name = short_type(protocol);
            placement.is_entity = true;
            let entry = catalog.iter().find(|entry| entry.protocol == protocol);
            placement.server = entry.map(|entry| short_type(entry.server));
            placement.sizes = slot_sizes.get(protocol).cloned().unwrap_or_default();
            placement.sizes.resize(items.len(), 0);
        } else {
            placement.name = match job_function_of(supervisor) {
                Some(owner) => cut(&format!("Jobs of {owner}")),
                None => cut(supervisor),
            };
            placement.set_ids(items.iter().map(|item| cut(&item.id)).collect());
        }

        let holders: Vec<_> = items.iter().map(|item| item.node.as_ref()).collect();
        placement.set_holders(&holders, now);
        Some(placement)
    });

    let mut updated: Vec<_> = updated.collect();
    updated.sort_by_key(|placement| Reverse(placement.holders.len()));
    updated
}

/// Returns the placement for the first of `names` that refers to one.
pub(crate) fn first_named<'a>(all: &'a [Placement], names: &[String]) -> Option<&'a Placement> {
    names
        .iter()
        .find_map(|name| all.iter().find(|placement| placement.is_named_by(name)))
}

impl Placement {
    /// Whether `name` is that of the supervisor, of its entity type, or of one of its items.
    fn is_named_by(&self, name: &str) -> bool {
        let protocol = match HostName::parse(&self.supervisor) {
            HostName::Entities { protocol } => Some(protocol),
            HostName::Supervisor(_) => None,
        };
        let own = [&*self.supervisor, &*self.name].into_iter();
        own.chain(protocol)
            .chain(self.server.as_deref())
            .filter_map(|own| name.strip_prefix(own))
            .any(|rest| rest.is_empty() || rest.starts_with('/'))
    }

    /// Keeps the history of each child that remains, because dynamic children come and go.
    fn set_ids(&mut self, ids: Vec<String>) {
        if ids == self.ids {
            return;
        }
        let mut known: BTreeMap<_, _> = self.ids.drain(..).zip(self.last.drain(..)).collect();
        for id in &ids {
            self.last.push(known.remove(id).unwrap_or_default());
        }
        self.ids = ids;
    }

    fn set_holders(&mut self, holders: &[Option<&NodeId>], now: Millis) {
        let mut nodes = BTreeSet::new();
        nodes.extend(holders.iter().flatten().copied());
        self.nodes = nodes.into_iter().cloned().collect();
        let index = |holder: &Option<&NodeId>| self.nodes.binary_search((*holder)?).ok();
        self.holders = holders.iter().map(index).collect();

        let mut counts = BTreeMap::new();
        self.last.resize(holders.len(), LastHolder::default());
        self.unplaced = 0;
        for (last, holder) in self.last.iter_mut().zip(holders) {
            if last.is_unplaced && holder.is_none() {
                self.unplaced += 1;
            }
            last.is_unplaced = holder.is_none();

            if let Some(to) = *holder
                && let Some(from) = last.node.replace(to.clone())
                && from != *to
            {
                last.moved_at = Some(now);
                *counts.entry((from, to.clone())).or_default() += 1;
            }
        }
        let moves = counts.into_iter().map(|((from, to), count)| Move {
            time: now,
            from,
            to,
            count,
        });
        self.moves.splice(..0, moves);
        self.moves.truncate(MOVES_MAX);
        let is_recent = |item: &usize| {
            self.last[*item]
                .moved_at
                .is_some_and(|at| now < at + MOVED_TIME)
        };
        self.moved = (0..holders.len()).filter(is_recent).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entity_type_is_found_by_each_name_that_a_problem_can_have() {
        let of = |protocol: &str, server: &str| Placement {
            supervisor: format!("entity:{protocol}"),
            name: short_type(protocol),
            server: Some(server.to_owned()),
            ..Placement::default()
        };
        let all = [of("cart", "Cart"), of("shop::List", "Wishes")];
        let find = |name: &str| {
            let names = ["cartoon".to_owned(), name.to_owned(), "cart".to_owned()];
            &first_named(&all, &names).unwrap().name
        };
        for name in ["entity:shop::List/3", "shop::List", "List/7", "Wishes"] {
            assert_eq!(find(name), "List", "{name}");
        }
        assert_eq!(find("Lists"), "cart");
    }

    #[test]
    fn children_keep_their_history_while_others_come_and_go() {
        let [a, b]: [NodeId; 2] = ["a@h:1", "b@h:1"].map(|id| id.parse().unwrap());
        let mut placement = Placement::default();
        placement.set_ids(["gone", "moved", "stuck"].map(String::from).into());
        placement.set_holders(&[None, Some(&a), None], 1);
        placement.set_ids(["new", "stuck", "moved", "newer"].map(String::from).into());
        placement.set_holders(&[None, None, Some(&b), None], 2);
        assert_eq!(placement.unplaced, 1);
        assert_eq!(placement.moved, [2]);
    }

    #[test]
    fn an_item_that_had_no_holder_in_between_has_moved_from_its_last_one() {
        let [a, b]: [NodeId; 2] = ["a@h:1", "b@h:1"].map(|id| id.parse().unwrap());
        let mut placement = Placement::default();
        placement.set_holders(&[Some(&a), Some(&b)], 1);
        placement.set_holders(&[Some(&a), None], 2);
        assert_eq!(placement.unplaced, 0);
        placement.set_holders(&[Some(&a), None], 2);
        assert_eq!(placement.unplaced, 1);
        placement.set_holders(&[Some(&a), Some(&a)], 3);
        assert_eq!(placement.moved, [1]);
        placement.set_holders(&[Some(&a), Some(&a)], 3 + MOVED_TIME);
        assert!(placement.moved.is_empty());
        assert_eq!(
            placement.moves,
            [Move {
                time: 3,
                from: b,
                to: a,
                count: 1
            }]
        );
    }
}
