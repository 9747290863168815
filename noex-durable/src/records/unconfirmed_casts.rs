//! Pure: `UnconfirmedCasts`, the number of casts whose changes are lost if the lease ends now.

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UnconfirmedCasts {
    /// Whether the running handler is that of a cast.
    is_running: bool,
    /// Those that wait for the last queued commit, and those that wait for an earlier one.
    last: u32,
    earlier: u32,
}

impl UnconfirmedCasts {
    pub(super) const fn begin_cast(&mut self) {
        self.is_running = true;
    }

    /// Ends the running handler, after its commit was queued. `is_stored` says that there is none.
    pub(super) const fn end_handler(&mut self, is_stored: bool) {
        if self.is_running && !is_stored {
            self.last = self.last.saturating_add(1);
        }
        self.is_running = false;
    }

    /// Records that a commit with a new version is queued.
    pub(super) const fn handle_queued(&mut self) {
        self.earlier = self.earlier.saturating_add(self.last);
        self.last = 0;
    }

    /// Records that a commit is stored, and that this many `later` ones are queued.
    pub(super) const fn handle_stored(&mut self, later: u64) {
        if later <= 1 {
            self.earlier = 0;
        }
        if later == 0 {
            self.last = 0;
        }
    }

    pub(super) fn count(self) -> u64 {
        u64::from(self.is_running) + u64::from(self.last) + u64::from(self.earlier)
    }
}
