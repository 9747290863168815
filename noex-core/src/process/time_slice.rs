//! Pure: `TimeSlice` decides how long a process may handle messages before other tasks run.

use std::time::Duration;

/// The length of a time slice.
const LENGTH: Duration = Duration::from_micros(200);

/// The longest stride, which is the number of messages between two checks of the clock.
const STRIDE_MAX: u8 = 64;

/// The range for the number of messages before the first clock check in a time slice. The number is
/// low if handlers are slow, and high if they are fast.
const FIRST_CHECK: std::ops::RangeInclusive<u8> = 2..=32;

/// The target time between two clock checks, in microseconds. If the measured time is at most this
/// long, the stride (the number of messages between checks) is doubled. If it is four times as
/// long, the stride is reset to one message.
const STRIDE_TIME: u32 = 20;

/// The time slice of a process. Reading the clock is expensive compared with handling a message, so
/// the clock is not read for the first message of a slice, which is usually the only one. After
/// that, it is read rarely if handlers are fast, and after every message if they are slow.
///
/// Kept small, because every process has one.
#[derive(Debug)]
pub(super) struct TimeSlice {
    /// When the clock was last checked, in microseconds. Only the lower bits are kept.
    last_check: u32,
    stride: u8,
    until_check: u8,
}

impl TimeSlice {
    pub(super) const fn new() -> Self {
        Self {
            last_check: 0,
            stride: 1,
            until_check: *FIRST_CHECK.start(),
        }
    }

    /// Ends the time slice, because the process waits or lets other tasks run.
    pub(super) fn end(&mut self) {
        self.until_check = self.stride.clamp(*FIRST_CHECK.start(), *FIRST_CHECK.end());
    }

    /// Makes the next message check the clock, because it may be slower than those before it.
    pub(super) const fn expect_slow(&mut self) {
        self.stride = 1;
        self.until_check = 1;
    }

    /// Counts a message. Returns `true` if it is time to [check](Self::check) the clock.
    pub(super) const fn should_check_clock(&mut self) -> bool {
        self.until_check = self.until_check.saturating_sub(1);
        self.until_check == 0
    }

    /// Returns `true` if a time slice that began at `began` is over at `now`. Both are measured
    /// from the same fixed point.
    pub(super) fn check(&mut self, began: Duration, now: Duration) -> bool {
        let last_check = std::mem::replace(&mut self.last_check, now.as_micros() as u32);
        // If the last check was in an earlier slice, `took` includes the time that the process
        // waited. Its messages then seem to be slow, which only causes a few more checks.
        let took = self.last_check.wrapping_sub(last_check);
        if took <= STRIDE_TIME {
            self.stride = STRIDE_MAX.min(self.stride.saturating_mul(2));
        } else if took >= STRIDE_TIME * 4 {
            self.stride = 1;
        }
        self.until_check = self.stride;
        let over = now.saturating_sub(began) >= LENGTH;
        if over {
            self.end();
        }
        over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of `messages` are handled in one time slice, if each one takes `each` to
    /// handle.
    fn handled(messages: u32, each: Duration) -> u32 {
        let mut time_slice = TimeSlice::new();
        let mut began = None;
        let mut is_over = |count: &u32| {
            let now = Duration::from_secs(1) + each * *count;
            time_slice.should_check_clock() && time_slice.check(*began.get_or_insert(now), now)
        };
        (0..messages).find(&mut is_over).unwrap_or(messages)
    }

    #[test]
    fn a_time_slice_of_slow_messages_ends_after_the_second() {
        assert_eq!(handled(10, Duration::from_millis(1)), 2);
    }

    #[test]
    fn a_time_slice_with_one_message_does_not_check_the_clock() {
        let mut time_slice = TimeSlice::new();
        for _ in 0..10 {
            assert!(!time_slice.should_check_clock());
            time_slice.end();
        }
    }

    #[test]
    fn a_time_slice_of_fast_messages_ends_soon_after_its_time() {
        let count = handled(100_000, Duration::from_nanos(100));
        assert!(
            (2_000..2_000 + u32::from(STRIDE_MAX)).contains(&count),
            "{count}"
        );
    }

    #[test]
    fn the_clock_is_checked_after_each_message_once_they_are_slow() {
        let begin = Duration::from_secs(1);
        let mut time_slice = TimeSlice::new();
        time_slice.stride = STRIDE_MAX;
        time_slice.end();
        let first = (1..).find(|_| time_slice.should_check_clock()).unwrap();
        assert_eq!(first, *FIRST_CHECK.end());
        assert!(!time_slice.check(begin, begin));
        assert!(time_slice.should_check_clock());
        assert!(time_slice.check(begin, begin + Duration::from_millis(1)));
    }

    #[test]
    fn short_time_slices_in_quick_succession_rarely_check_the_clock() {
        let mut time_slice = TimeSlice::new();
        let mut now = Duration::from_secs(1);
        let mut checks = 0;
        for _ in 0..100 {
            for _ in 0..2 {
                now += Duration::from_micros(1);
                if time_slice.should_check_clock() {
                    checks += 1;
                    assert!(!time_slice.check(now, now));
                }
            }
            time_slice.end();
        }
        assert!(checks < 4, "{checks}");
    }
}
