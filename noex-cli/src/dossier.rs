//! `noex store show --all`: prints all that the store has for one key, ordered by time.

use std::process::ExitCode;

use noex_durable::backend::auxiliary::Message;
use noex_durable::backend::auxiliary_tables::PAGE_ROWS;
use noex_durable::backend::pages::Rows;
use noex_durable::backend::{Key, StoredTime};
use noex_durable::{Dossier, Extent, KeyPattern, Listed};
use serde::Serialize;
use serde_json::{Value, json};

use crate::json;
use crate::messages::{self, Line, warn_of_unknown_kind};
use crate::states::{self, Outcome, run};

pub(crate) const NOTHING: &str = "nothing is stored for this key";

/// A line after the first one.
#[derive(Serialize)]
struct Event {
    what: &'static str,
    /// An entry of an earlier release has none.
    time: Option<StoredTime>,
    #[serde(flatten)]
    fields: Value,
}

/// The row of an event. Only one event exists at a time, because the steps of each job can be large.
enum Source<'a> {
    Entry(u64, &'a [u8]),
    Waiting(&'a Key, &'a Message),
    Sent(&'a Key, &'a Message),
    Job(&'a Key, &'a Message),
    Summary(Value),
}

/// Prints a line with the state, and then one for each entry, timer, message and job.
pub(crate) fn show(store: &str, kind: &str, key: &str) -> Outcome<ExitCode> {
    run(store, NOTHING, async |rows, out| {
        let Some(dossier) = find(rows, kind, key, false).await? else {
            return Ok(false);
        };
        let Dossier { key, details, .. } = &dossier;
        let mut head = match &dossier.state {
            Some(row) => json!(states::Line::of_row(row)),
            None => json!({ "kind": kind, "key": json::of(&key.key.0) }),
        };
        if let Some(view) = &details.view {
            head["view"] =
                serde_json::from_str(&view.json).unwrap_or_else(|_too_deep| json!(&*view.json));
        }
        head["replies"] = dossier.replies.into();
        head["more"] = json!(dossier.cut);
        out.write(&head)?;

        for (time, source) in sources_of(&dossier) {
            out.write(&event_of(rows, time, source).await?)?;
        }
        Ok(true)
    })
}

/// Returns the dossier of the key that is written as `text`, unless it is empty.
pub(crate) async fn find(
    rows: &dyn Rows,
    kind: &str,
    text: &str,
    to_change: bool,
) -> Outcome<Option<Dossier>> {
    let pattern = KeyPattern::written(text);
    for key in pattern.readings() {
        let kind = kind.into();
        let key = key.clone();
        let dossier = read(rows, Key { kind, key }).await?;
        if !dossier.is_empty() {
            return Ok(Some(dossier));
        }
    }
    if let Some(row) = states::find(rows, kind, &pattern, to_change).await? {
        return Ok(Some(read(rows, row.key).await?));
    }
    warn_of_unknown_kind(rows, Some(kind)).await?;
    Ok(None)
}

pub(crate) async fn read(rows: &dyn Rows, key: Key) -> Outcome<Dossier> {
    let extent = Extent {
        kinds: &Vec::from_iter(messages::kinds(rows).await?),
        limit: PAGE_ROWS,
        before: None,
        deadline: None,
    };
    Ok(Dossier::read(rows, key, extent).await?)
}

/// Returns the rows of a dossier, ordered by time.
fn sources_of(dossier: &Dossier) -> Vec<(Option<StoredTime>, Source<'_>)> {
    let details = &dossier.details;
    let mut sources = Vec::new();
    for (number, data) in details.log.entries.iter().rev() {
        let time = details.entry_times.get(number).copied();
        sources.push((time, Source::Entry(*number, data)));
    }
    for row in &details.waiting {
        sources.push((Some(row.since), Source::Waiting(&dossier.key, row)));
    }
    for (receiver, row) in &dossier.sent {
        sources.push((Some(row.since), Source::Sent(receiver, row)));
    }
    for (queue, row) in &dossier.jobs {
        sources.push((Some(row.since), Source::Job(queue, row)));
    }
    for (summary, expires) in &dossier.summaries {
        let mut fields = json!(summary);
        fields["expires"] = json!(expires);
        sources.push((Some(summary.started), Source::Summary(fields)));
    }
    sources.sort_by_key(|(time, _)| *time);
    sources
}

async fn event_of(rows: &dyn Rows, time: Option<StoredTime>, source: Source<'_>) -> Outcome<Event> {
    let (what, fields) = match source {
        Source::Entry(number, data) => (
            "entry",
            json!({ "number": number, "entry": json::of(data) }),
        ),
        Source::Waiting(receiver, row) => {
            let what = if row.id.is_timer() {
                "timer"
            } else {
                "message"
            };
            (
                what,
                json!(Line::with_last_run(&Listed::new(receiver, row))),
            )
        }
        Source::Sent(receiver, row) => ("sent", json!(Line::new(&Listed::new(receiver, row)))),
        Source::Job(queue, row) => {
            let listed = Listed::read(rows.auxiliary(), queue, row).await?;
            let mut fields = json!(Line::new(&listed));
            fields["times"] = listed.times();
            ("job", fields)
        }
        Source::Summary(fields) => ("summary", fields),
    };
    Ok(Event { what, time, fields })
}
