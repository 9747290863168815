//! Pure: `Step`, the ways in which a trace goes on, and where it ends.
//!
//! Counting the steps of a trace bounds each kind of loop, also one through several servers or the
//! store, which a rule for timers alone would not.

/// The most steps in a row. Without a limit, a server that keeps casting to itself, or setting its
/// timer again, would stay in one trace for ever.
const STEPS_MAX: u8 = 64;

/// What a timer counts for. Timers are more often repeated for ever than other messages.
const TIMER_STEPS: u8 = 16;

/// How a trace gets from one piece of work to the next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// A call. It does not count, because its caller waits for it.
    Call,
    /// A cast.
    Cast,
    /// A message that was kept outside of a mailbox until its delivery.
    Delivery,
    /// A timer.
    Timer,
    /// Work that a server has put off, as with `continue_with`.
    Continue,
    /// A task.
    Task,
    /// An attempt of a job.
    Job,
    /// A step of a job. It does not count, because its attempt waits for it.
    JobStep,
}

impl Step {
    /// Returns the steps after this one, or `None` if they are too many.
    pub(super) fn added_to(self, steps: u8) -> Option<u8> {
        let count = match self {
            Self::Call | Self::JobStep => return Some(steps),
            Self::Cast | Self::Delivery | Self::Continue | Self::Task | Self::Job => 1,
            Self::Timer => TIMER_STEPS,
        };
        steps.checked_add(count).filter(|sum| *sum <= STEPS_MAX)
    }

    /// Returns the kind that OpenTelemetry gives the span.
    pub(super) const fn exported_kind(self) -> &'static str {
        match self {
            Self::Call => "server",
            Self::Cast | Self::Delivery | Self::Job => "consumer",
            Self::Timer | Self::Continue | Self::Task | Self::JobStep => "internal",
        }
    }

    /// Returns the value of the field `kind` of a span.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Call => "call",
            Self::Cast => "cast",
            Self::Delivery => "durable",
            Self::Timer => "timer",
            Self::Continue => "continue",
            Self::Task => "task",
            Self::Job => "job",
            Self::JobStep => "step",
        }
    }
}
