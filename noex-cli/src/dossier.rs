//! `noex store show --all`: prints all that the store has for one key, ordered by time.

use std::process::ExitCode;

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

        let mut events = events_of(rows, &dossier).await?;
        events.sort_by_key(|event| event.time);
        for event in &events {
            out.write(event)?;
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

async fn events_of(rows: &dyn Rows, dossier: &Dossier) -> Outcome<Vec<Event>> {
    let Dossier { key, details, .. } = dossier;
    let mut events = Vec::new();
    let mut add = |what, time, fields| events.push(Event { what, time, fields });

    for (number, data) in details.log.entries.iter().rev() {
        let time = details.entry_times.get(number).copied();
        add(
            "entry",
            time,
            json!({ "number": number, "entry": json::of(data) }),
        );
    }
    for row in &details.waiting {
        let what = if row.id.is_timer() {
            "timer"
        } else {
            "message"
        };
        let listed = Listed::new(key, row);
        add(what, Some(row.since), json!(Line::with_last_run(&listed)));
    }
    for (receiver, row) in &dossier.sent {
        let listed = Listed::new(receiver, row);
        add("sent", Some(row.since), json!(Line::new(&listed)));
    }
    for (queue, row) in &dossier.jobs {
        let listed = Listed::read(rows.auxiliary(), queue, row).await?;
        let mut fields = json!(Line::new(&listed));
        fields["times"] = listed.times();
        add("job", Some(row.since), fields);
    }
    for (summary, expires) in &dossier.summaries {
        let mut fields = json!(summary);
        fields["expires"] = json!(expires);
        add("summary", Some(summary.started), fields);
    }
    Ok(events)
}
