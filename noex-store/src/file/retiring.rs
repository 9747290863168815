//! Counts and deletes the rows of a type. The lock on the file keeps all nodes out meanwhile.

use std::sync::Arc;

use noex_durable::backend::{Answer, Commit, Key, Row, Version};
use redb::{Error, ReadableTable};

use super::FileStore;
use super::auxiliary::STEP_BYTES;
use super::tables::{Edited, STATES, Tables, Traces};
use crate::retirement::{Action, Position, Retire, Step, Stepped, Table};

impl Retire for FileStore {
    fn next_message_kind<'a>(&'a self, after: &'a str) -> Answer<'a, Option<String>> {
        let after = after.to_owned();
        self.owner
            .request(move |tables| tables.view()?.auxiliary()?.next_message_kind(&after))
    }

    fn step(&self, step: Step) -> Answer<'_, Stepped> {
        self.owner.change(None, move |tables| {
            if step.table == Table::States {
                retire_states(tables, &step)
            } else {
                tables.edit_auxiliary(|editor| editor.retire(&step))
            }
        })
    }
}

fn retire_states(tables: &Tables, step: &Step) -> Result<Edited<Stepped>, Error> {
    let deletions = deletions(tables, step)?;
    let Some(last) = deletions.last() else {
        return Ok(Ok((Stepped::End, Traces::default())));
    };
    let stepped = Stepped::Rows {
        count: deletions.len() as u64,
        last: Position {
            key: last.row.key.key.0.to_vec(),
            ..Position::default()
        },
    };
    Ok(match step.action {
        Action::Count => Ok((stepped, Traces::default())),
        // Later steps count and remove the other rows.
        Action::Delete => tables
            .delete_only_states(&deletions)?
            .map(|(_none_refused, traces)| (stepped, traces)),
    })
}

/// Returns the commits that delete the states of a step.
fn deletions(tables: &Tables, step: &Step) -> Result<Vec<Commit>, Error> {
    let kind = step.kind.as_bytes();
    let next_kind = [kind, &[0]].concat();
    let end = match &step.before {
        Some(last) => (kind, &*last.key),
        None => (&*next_kind, &[][..]),
    };

    let states = tables.view()?.transaction.open_table(STATES)?;
    let mut deletions = Vec::new();
    let mut bytes = 0;
    for entry in states.range((kind, &[][..])..end)?.rev().take(step.limit) {
        let (name, state) = entry?;
        let (_, key) = name.value();
        let (version, _, _, _, data, _) = state.value();
        let key = Key::new(Arc::clone(&step.kind), key.into());
        deletions.push(Row::deleted(key, Version::new(version).next()).into());
        bytes += data.len();
        if bytes >= STEP_BYTES {
            break;
        }
    }
    Ok(deletions)
}
