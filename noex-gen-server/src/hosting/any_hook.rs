//! `AnyHook`: the hook of an entity, independent of its type.

use std::time::Duration;

use crate::lifecycle::ending::{Ending, ExitHook, Interrupt, Phase};

/// The hook of an entity with events. Its start is a function pointer in
/// [`OwnEvents`](crate::OwnEvents), which can't be generic over the hook.
pub(crate) struct AnyHook {
    hook: Box<dyn Hook>,
    idle_timeout: Option<Duration>,
}

trait Hook: Interrupt + Send {
    fn ended(&mut self, ending: &mut Ending<'_>);
}

impl<O: ExitHook> Hook for O {
    fn ended(&mut self, ending: &mut Ending<'_>) {
        ExitHook::ended(self, ending);
    }
}

impl AnyHook {
    pub(crate) fn new(hook: impl ExitHook) -> Self {
        Self {
            idle_timeout: hook.idle_timeout(),
            hook: Box::new(hook),
        }
    }
}

impl ExitHook for AnyHook {
    fn ended(&mut self, ending: &mut Ending<'_>) {
        Hook::ended(&mut *self.hook, ending);
    }

    fn idle_timeout(&self) -> Option<Duration> {
        self.idle_timeout
    }
}

impl Interrupt for AnyHook {
    fn interrupts(&self, phase: Phase) -> bool {
        self.hook.interrupts(phase)
    }
}
