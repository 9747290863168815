//! The list of all invariants.

use super::absence_bounded::AbsenceBounded;
use super::duplicates_bounded::DuplicatesBounded;
use super::equal_registries::EqualRegistries;
use super::invariant::Invariant;
use super::larger_part_survives::LargerPartSurvives;
use super::no_needless_restarts::NoNeedlessRestarts;
use super::one_copy::OneCopy;

/// Creates all invariants.
#[must_use]
pub fn all() -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(OneCopy),
        Box::new(EqualRegistries),
        Box::new(NoNeedlessRestarts),
        Box::new(LargerPartSurvives),
        Box::new(AbsenceBounded),
        Box::new(DuplicatesBounded),
    ]
}
