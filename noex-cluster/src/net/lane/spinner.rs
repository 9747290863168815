//! `Spinner`: keeps the reader's thread awake while the peer's next signal is about to arrive.
//!
//! A thread that waits for a socket goes to sleep, and waking it can take longer than a whole round
//! trip to a nearby node. So after a single signal, such as a call or its reply, the reader keeps
//! yielding for a moment. The runtime runs other tasks and checks its sockets in the meantime.

use std::pin::pin;

use tokio::task::yield_now;

/// How often the reader yields before it lets its thread sleep. That takes about 50 µs.
const SPINS: u32 = 50;

/// Limits the back-off: the reader spins in at least one of 2^8 waits.
const DOUBLINGS_MAX: u32 = 8;

/// Decides whether the reader spins. If the data does not arrive in time, the reader spins more and
/// more rarely, so that a peer with long gaps between its signals costs next to no processor time.
#[derive(Debug, Default)]
pub(super) struct Spinner {
    /// How many spins in a row were in vain.
    misses: u32,
    /// How many waits pass without spinning before the next attempt.
    skips: u32,
}

impl Spinner {
    /// Waits for `read`. `signals` is the number of signals that the previous read delivered.
    pub(super) async fn wait<T>(&mut self, signals: usize, read: impl Future<Output = T>) -> T {
        if signals != 1 {
            return read.await;
        }
        if self.skips > 0 {
            self.skips -= 1;
            return read.await;
        }
        let mut read = pin!(read);
        tokio::select! {
            biased;
            data = &mut read => {
                self.misses = 0;
                return data;
            }
            () = spin() => {}
        }
        // The first miss causes no back-off, because the peer may only have been asleep.
        self.skips = (1 << self.misses) - 1;
        self.misses = DOUBLINGS_MAX.min(self.misses + 1);
        read.await
    }
}

async fn spin() {
    for _ in 0..SPINS {
        yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    /// Waits for data that arrives late, and returns whether the reader has spun.
    async fn spins(spinner: &mut Spinner, signals: usize) -> bool {
        let (mut late, mut polls) = (pin!(sleep(Duration::from_secs(1))), 0);
        let read = poll_fn(|cx| {
            polls += 1;
            late.as_mut().poll(cx)
        });
        spinner.wait(signals, read).await;
        polls > SPINS
    }

    #[tokio::test(start_paused = true)]
    async fn the_reader_rarely_spins_for_a_slow_peer_until_the_peer_is_fast_again() {
        let mut spinner = Spinner::default();
        assert!(!spins(&mut spinner, 2).await);
        let mut count = 0;
        for _ in 0..1_000 {
            count += u32::from(spins(&mut spinner, 1).await);
        }
        assert_eq!(count, DOUBLINGS_MAX + 3);
        for _ in 0..1 << DOUBLINGS_MAX {
            spinner.wait(1, yield_now()).await;
        }
        assert!(spins(&mut spinner, 1).await);
    }
}
