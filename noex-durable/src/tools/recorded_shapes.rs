//! `RecordedShapes`: lists, accepts and deletes the shapes of a protocol. This is not part of the
//! public API.

use super::operator::Operator;
use crate::backend::pages::Rows;
use crate::backend::{Key, Replacement, Row, StoreError, shape_keys};
use crate::shapes::{Entry, ShapeRecord, id_of};

/// The record of one protocol, as it was read.
#[derive(Debug)]
pub struct RecordedShapes {
    row: Row,
    pub(super) record: ShapeRecord,
}

impl RecordedShapes {
    /// Reads the record of `protocol`, or else those of all protocols.
    ///
    /// # Errors
    /// Those of `rows`.
    pub async fn read(rows: &dyn Rows, protocol: Option<&str>) -> Result<Vec<Self>, StoreError> {
        let keys = match protocol {
            Some(protocol) => vec![Key::shapes(protocol)],
            None => shape_keys(rows).await?,
        };
        let mut all = Vec::new();
        for row in rows.read_existing(&keys).await? {
            let record = ShapeRecord::of(&row);
            all.push(Self { row, record });
        }
        Ok(all)
    }

    /// Returns the name of the protocol.
    #[must_use]
    pub fn protocol(&self) -> &str {
        self.row.key.protocol_of_shapes().unwrap_or_default()
    }

    /// Returns `true` if the row can't be decoded. The next start of the type replaces it.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        self.record.is_damaged()
    }

    /// Returns the ID and the description of each shape, oldest first. A shape that was accepted,
    /// but has not started yet, has no description.
    #[must_use]
    pub fn shapes(&self) -> Vec<(String, Option<String>)> {
        let shapes = self.record.shapes().iter();
        let recorded = shapes.map(|shapes| (id_of(shapes), Some(shapes.to_string())));
        let accepted = self.record.accepted().map(|id| (id.to_owned(), None));

        // A rollback can record a shape again.
        let mut all: Vec<(String, Option<String>)> = Vec::new();
        for (id, description) in recorded.chain(accepted) {
            if all.iter().all(|(listed, _)| *listed != id) {
                all.push((id, description));
            }
        }
        all
    }

    /// Lets the shape with this `id` start.
    ///
    /// # Errors
    /// Those of the store, and [`StoreError::Refused`] if a node has written the row since it was
    /// read.
    pub async fn accept(self, id: &str, operator: &mut Operator<'_>) -> Result<(), StoreError> {
        let missing = self.record.missing(&[Entry::accepted(id)]);
        let data = self.record.with_newer(&missing);
        let new = Row::plain(self.row.key.clone(), self.row.version.next(), Some(data));
        self.replace(new, operator).await
    }

    /// Deletes the record.
    ///
    /// # Errors
    /// The same as [`accept`](Self::accept).
    pub async fn delete(self, operator: &mut Operator<'_>) -> Result<(), StoreError> {
        let new = Row::deleted(self.row.key.clone(), self.row.version.next());
        self.replace(new, operator).await
    }

    async fn replace(self, new: Row, operator: &mut Operator<'_>) -> Result<(), StoreError> {
        let lease = operator.lease().await?;
        let replacement = Replacement::new(self.row, new, None);
        if replacement.apply(operator.backend, lease).await? {
            return Ok(());
        }
        let reason = "a starting node has just changed the recorded shapes; run this command again";
        Err(StoreError::Refused(reason.into()))
    }
}
