//! What a program sees, and the only code that knows the type of an entity.
//!
//! The methods of `Entity` return an `EntityRef` and a `Host`, which are generic over it. So these
//! files import each other.

mod entity_type;
mod erasure;
mod entity_ref;
mod renamed;
mod host;
mod draft;
mod job;
mod job_call;

pub use draft::{Draft, Piece};
pub use entity_ref::EntityRef;
pub use entity_type::Entity;
pub use host::Host;
pub use job::Job;
pub use job_call::{JobCall, JobResult, job_function};
