//! Pure: `Lineage`, which derives the seeds of what a handler stores from the row that it handles.
//!
//! An alarm has no seed: nothing tells two alarms for the same time apart. Nor has a timer within
//! 64 bytes of the size limit, or a series that takes over the time of a timer which its process
//! has set in the past. If that process ends first, the series has the seed of its run for that
//! time. If a run rings twice while its first job is still stored, the two jobs can become one. A
//! single timer that release 0.1.2 has stored counts like a run of a series.

use noex_core::sorted::{SortedMap, SortedSet};
use noex_gen_server::durable::CastDigest;

use crate::backend::Seed;
use crate::backend::auxiliary::{Message, MessageId};
use crate::backend::{Key, Origin, StoredTime};

#[derive(Debug, Default)]
pub(crate) struct Lineage {
    /// The seed of the row that is being handled.
    parent: Option<Seed>,
    /// How often that handler has stored each thing. Only equal things are numbered, so their order
    /// among the others does not count.
    counts: SortedMap<Seed, u64>,
    /// The timers that were set for a time in the past, and have not rung. If `repeat` turns one
    /// into a series, it loses its seed, and keeps a time for which it may have rung before.
    backdated: SortedSet<MessageId>,
    fresh_count: u64,
}

impl Lineage {
    pub(crate) fn begin_handler(&mut self, origin: Origin, receiver: &Key, row: &Message) {
        let is_backdated = self.backdated.remove(&row.id);
        self.parent = Seed::stored_in(&row.data);
        if self.parent.is_none() && !is_backdated {
            self.parent = Seed::implied_by(origin, receiver, row);
        }
    }

    pub(crate) fn end_handler(&mut self) {
        self.parent = None;
        self.counts.clear();
    }

    pub(crate) fn set_backdated(&mut self, timer: &MessageId, is_backdated: bool) {
        if is_backdated {
            self.backdated.insert(timer.clone());
        } else {
            self.backdated.remove(timer);
        }
    }

    /// Returns the seed of a new job, if the handler of a row starts it.
    pub(crate) fn next_job(&mut self, function: &str, arguments: &CastDigest) -> Option<Seed> {
        self.next(&[b"job", function.as_bytes(), arguments])
    }

    pub(crate) fn next_message(&mut self, to: &Key, cast: &CastDigest) -> Option<Seed> {
        self.next(&[b"message", to.kind.as_bytes(), &to.key.0, cast])
    }

    pub(crate) fn next_timer(
        &mut self,
        name: &str,
        due: StoredTime,
        cast: &CastDigest,
    ) -> Option<Seed> {
        self.next(&[
            b"timer",
            name.as_bytes(),
            &due.as_millis().to_be_bytes(),
            cast,
        ])
    }

    /// Returns a seed without a parent. No other run of a server has the text `process`.
    pub(crate) fn next_fresh(&mut self, process: &str) -> Seed {
        self.fresh_count += 1;
        Seed::hash(&[
            b"fresh",
            process.as_bytes(),
            &self.fresh_count.to_be_bytes(),
        ])
    }

    /// Returns `true` if the running handler is that of a row with a seed.
    pub(crate) const fn has_parent(&self) -> bool {
        self.parent.is_some()
    }

    fn next(&mut self, parts: &[&[u8]]) -> Option<Seed> {
        let parent = self.parent?;
        let content = Seed::hash(parts);
        let count = self.counts.entry(content).or_default();
        *count += 1;
        Some(Seed::hash(&[&parent.0, &content.0, &count.to_be_bytes()]))
    }
}

#[cfg(test)]
mod tests {
    use super::super::intake::tests::row;
    use super::*;

    #[test]
    fn derived_seeds_never_change() {
        let key = Key {
            kind: "plan".into(),
            key: [1][..].into(),
        };
        let mut lineage = Lineage::default();
        lineage.begin_handler(Origin::of(1, None), &key, &row(1, 5, 0));
        let seeds = [
            lineage.next_job("charge", &[7; 32]),
            lineage.next_message(&key, &[7; 32]),
            lineage.next_timer("bill", StoredTime::from_millis(9), &[7; 32]),
        ];
        assert_eq!(
            seeds.map(|seed| format!("{:032x}", u128::from_be_bytes(seed.unwrap().0))),
            [
                "2c322bc68b28faee3e71eefac3095f52",
                "82cb72e1c10de0d721ca300ec383da56",
                "2662c24dd7504b542010fc4f6ab12037"
            ]
        );
    }
}
