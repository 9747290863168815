//! `Parameters`: what the casts and the jobs of a durable server take.
#![expect(clippy::exhaustive_structs, reason = "generated code creates them")]

/// The parameters of all handlers that take stored arguments.
#[derive(Debug, Clone, Copy)]
pub struct Parameters {
    /// A hash of the source of the server. It tells a rollback from a later release that has the
    /// parameters of an earlier one.
    pub release: u64,
    /// The parameters for each name under which a cast or a job can be stored.
    pub handlers: &'static [(&'static str, &'static [Parameter])],
}

/// One name of a parameter.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// It has no underscores at its start and its end, because these don't matter.
    pub name: &'static str,
    /// Whether it has the default of its type, and is no `Option`. Zero, `false` or an empty value
    /// then means the same as no argument.
    pub has_plain_default: bool,
}

impl Parameters {
    /// Those of a server that is written by hand. They are not known.
    pub const NONE: Self = Self {
        release: 0,
        handlers: &[],
    };

    /// Returns whether the `handler` has a parameter with this `name`, or `None` if there is no such
    /// handler.
    #[must_use]
    pub fn has(&self, handler: &str, name: &str) -> Option<bool> {
        let (_, parameters) = self.handlers.iter().find(|(own, _)| *own == handler)?;
        Some(parameters.iter().any(|parameter| parameter.name == name))
    }
}
