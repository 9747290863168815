//! Replaces `testing` in a build without the feature `testing`.

use std::future::{Ready, ready};
use std::time::Duration;

/// Replaces the `TestControl` through which tests control a node. Has no effect.
#[derive(Debug, Clone, Default)]
pub(crate) struct TestControl(());

#[expect(clippy::unused_self, reason = "the version for tests uses it")]
impl TestControl {
    pub(crate) const fn current() -> Self {
        Self(())
    }

    pub(crate) const fn is_simulated(&self) -> bool {
        false
    }

    pub(crate) const fn is_killed(&self) -> bool {
        false
    }

    pub(crate) const fn shuffle<T>(&self, _ending: &mut [T]) {}

    pub(crate) fn wrap<F>(self, future: F) -> F {
        future
    }

    pub(crate) const fn wall_clock(&self) -> Option<Duration> {
        None
    }

    pub(crate) fn until_awake(&self) -> Ready<()> {
        ready(())
    }

    pub(crate) const fn interrupt_rest(&self) {}

    pub(crate) const fn rested(&self) -> Duration {
        Duration::ZERO
    }
}
