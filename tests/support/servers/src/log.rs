//! `Log`: the lines that are logged on the thread of a test.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};

use tracing::Dispatch;
use tracing::subscriber::DefaultGuard;

#[derive(Default)]
pub struct Log(Mutex<String>);

impl Log {
    pub fn start() -> (Arc<Self>, (DefaultGuard, Dispatch)) {
        let log = Arc::new(Self::default());
        let lines = tracing_subscriber::fmt().with_ansi(false);
        let guard = tracing::subscriber::set_default(lines.with_writer(Arc::clone(&log)).finish());
        // With a single subscriber, `tracing` caches the interest of whichever thread logs first.
        (log, (guard, Dispatch::new(tracing_subscriber::registry())))
    }

    pub fn lines(&self, with: &str) -> Vec<String> {
        let text = self.0.lock().unwrap();
        let lines = text.lines().filter(|line| line.contains(with));
        lines.map(str::to_owned).collect()
    }

    /// Returns how many events each of the lines stands for.
    pub fn counts(&self, with: &str) -> Vec<u64> {
        let count = |line: &String| field(line, "repeated").unwrap_or(1);
        self.lines(with).iter().map(count).collect()
    }
}

pub fn field(line: &str, name: &str) -> Option<u64> {
    let (_, rest) = line.split_once(&format!(" {name}="))?;
    rest.split(' ').next()?.parse().ok()
}

impl Write for &Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        *self.0.lock().unwrap() += &String::from_utf8_lossy(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
