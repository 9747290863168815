//! `noex store delete KIND --all`: deletes all rows of a type that no node hosts.
//! `docs/design/store-tools.md` has the rules.

mod steps;
mod error;
mod survey;
mod walk;

pub use error::RetirementError;
pub use walk::{Amounts, Retirement};

pub(crate) use steps::{Action, Position, Retire, Step, Stepped, Table};
#[cfg(feature = "postgres")]
pub(crate) use survey::Client;
pub(crate) use survey::Survey;
