//! Programs in several versions, with states in several formats.

mod wallet;

mod preserving;
mod reads;
mod formats;
mod deploying;
mod dropped_fields;
mod later_fields;
mod recorded_shapes;
mod declarations;
