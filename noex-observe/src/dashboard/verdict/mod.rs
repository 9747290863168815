//! Whether a canary is worse than the ordinary nodes. `docs/design/shares.md` has the rules.

mod comparison;
mod losses;
pub(super) mod releases;
pub(super) mod judge;
#[cfg(test)]
mod tests;
