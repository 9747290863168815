//! The view of a durable server: JSON that is stored with its state, for queries.

mod has_view;
mod json;

pub use has_view::HasView;
pub use json::View;

pub(crate) use has_view::view_of;
