//! Creating, migrating and checking the tables.

pub(super) mod auxiliary_access;
pub(super) mod alterations;
pub(super) mod remedies;
pub(super) mod migrations;
pub(super) mod existing;
