//! A value comes back equal, or is refused with the path of its field.

mod model;
pub(crate) mod random;
mod released;
mod codec;
mod properties;
mod servers;
mod oversized;
mod work;
