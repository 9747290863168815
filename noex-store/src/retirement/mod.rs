//! `noex store delete KIND --all`: deletes all rows of a type that no node hosts.
//!
//! A step is one transaction of at most 1,000 rows, and no progress is stored. A file is locked for
//! the whole time.
//!
//! In PostgreSQL, a node can start meanwhile. So each statement checks in its own snapshot that no
//! lease has a host of the type, or the claim of a name among its keys. The versions of the type's
//! claims must also be unchanged, because a node can come and go while the command is suspended.
//! The claims stay, so that the epochs don't go back if the name is used again.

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
