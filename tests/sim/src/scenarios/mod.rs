//! The scenarios of the membership simulation: which faults occur, and what is measured. At the end
//! of each scenario, all faults are repaired, and all nodes must have the same view.

mod outcome;
mod scenario;
mod endings;
mod balanced;
mod chaos;

pub use outcome::Outcome;
pub use scenario::{Run, Scenario};
