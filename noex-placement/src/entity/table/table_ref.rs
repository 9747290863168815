//! `TableRef`: a table with its node, for a task that keeps both.

use noex_core::LocalNode;

use super::entities::Entities;
use super::kind::Kind;
use super::lookup::Table;

/// A table with its node, for a task that keeps both.
#[derive(Clone)]
pub(crate) struct TableRef {
    pub(crate) node: LocalNode,
    kind: &'static Kind,
}

impl TableRef {
    /// The table for `kind` must exist.
    pub(crate) fn of(kind: &'static Kind, node: &LocalNode) -> Self {
        Self {
            node: node.clone(),
            kind,
        }
    }

    pub(crate) fn table(&self) -> &Table {
        Table::of(self.kind, &self.node).expect("it was found before")
    }

    pub(crate) fn entities(&self) -> Entities<'_> {
        self.table().entities(&self.node)
    }
}
