//! Finds the fields of later releases in the row of a starting server.

use std::cell::{Cell, OnceCell};

use noex_core::ExitReason;
use noex_core::codec::shape::{LaterFields, Shapes, Step};
use noex_core::codec::{FieldFate, Places, Unloaded};
use noex_gen_server::durable::ServerType;
use noex_gen_server::versions::InexactRow;

use super::Record;

/// Makes `record` carry the later fields of `row`. Removes from `dropped` the paths that need no
/// warning.
pub(super) async fn carry_later_fields(
    record: &Record,
    server_type: &ServerType,
    row: InexactRow,
    dropped: &mut Vec<String>,
) -> Result<(), ExitReason> {
    let records = &record.shared.shapes;
    let protocol = server_type.protocol;
    let Some(own) = records.own(server_type) else {
        return Ok(());
    };

    let mut found = examine(&row, &own, records.cached(protocol).shapes());
    if found.has_unrecorded {
        // A later release may have started since this node has read the record.
        let read = records.read_under(record.lease(), protocol).await;
        found = examine(&row, &own, read.map_err(ExitReason::error)?.shapes());
    }

    dropped.retain(|path| !found.unloaded.harmless.contains(path));
    if let Some(fields) = found.unloaded.carried {
        record.carry(row.carrier(protocol, fields));
    }
    Ok(())
}

struct Found {
    unloaded: Unloaded,
    /// Whether the row has a field that no recorded shape has.
    has_unrecorded: bool,
}

fn examine(row: &InexactRow, own: &Shapes, recorded: &[Shapes]) -> Found {
    let places = RecordedPlaces {
        format: row.format(),
        own,
        recorded,
        later: OnceCell::new(),
        has_unrecorded: Cell::new(false),
    };
    Found {
        unloaded: row.unloaded(&places),
        has_unrecorded: places.has_unrecorded.get(),
    }
}

struct RecordedPlaces<'a> {
    format: u32,
    own: &'a Shapes,
    recorded: &'a [Shapes],
    later: OnceCell<LaterFields>,
    has_unrecorded: Cell<bool>,
}

impl Places for RecordedPlaces<'_> {
    fn fate(&self, path: &[Step<'_>]) -> FieldFate {
        if self.own.removes(path) {
            return FieldFate::Removed;
        }
        let later = self
            .later
            .get_or_init(|| LaterFields::of(self.own, self.recorded));
        if later.contains(self.format, path) {
            return FieldFate::Carried;
        }

        let may_have = |shapes: &Shapes| shapes.may_have(self.format, path);
        if !self.has_unrecorded.get() && !self.recorded.iter().any(may_have) {
            self.has_unrecorded.set(true);
        }
        FieldFate::Dropped
    }

    fn is_tuple(&self, path: &[Step<'_>]) -> bool {
        self.own.is_tuple(self.format, path)
    }
}
