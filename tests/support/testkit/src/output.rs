//! `Output`: what a process has written to its standard output or its standard error.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread;

use tempfile::{NamedTempFile, TempPath};

/// How many lines a failed test shows of a quiet process.
const TAIL: usize = 30;

/// The complete lines that a process has written to one stream.
///
/// The stream is a file, so a line can be read as soon as the process has written it. The lines are
/// printed when the last clone is dropped. The test harness only shows them if the test fails.
#[derive(Debug, Clone)]
pub struct Output {
    stream: Arc<Stream>,
}

#[derive(Debug)]
struct Stream {
    title: String,
    path: TempPath,
    cursor: Mutex<Cursor>,
    is_quiet: AtomicBool,
}

#[derive(Debug)]
struct Cursor {
    reader: BufReader<File>,
    /// The beginning of a line that the process is still writing.
    line: Vec<u8>,
}

impl Output {
    pub(crate) fn new(title: String) -> Self {
        let (file, path) = NamedTempFile::with_prefix("noex-").unwrap().into_parts();
        let cursor = Cursor {
            reader: BufReader::new(file),
            line: Vec::new(),
        };
        let stream = Arc::new(Stream {
            title,
            path,
            cursor: Mutex::new(cursor),
            is_quiet: AtomicBool::new(false),
        });
        Self { stream }
    }

    /// Returns all lines so far as one text.
    pub fn text(&self) -> String {
        let text = self.stream.read();
        text.trim_end_matches(|letter| letter != '\n').to_owned()
    }

    /// Returns all lines so far.
    pub fn lines(&self) -> Vec<String> {
        self.text().lines().map(str::to_owned).collect()
    }

    /// Returns the lines so far that contain all of these words.
    pub fn lines_with(&self, words: &[&str]) -> Vec<String> {
        let text = self.text();
        let has_words = |line: &&str| words.iter().all(|word| line.contains(word));
        text.lines().filter(has_words).map(str::to_owned).collect()
    }

    /// Returns the first line that this method has not returned yet. It does not wait for one.
    pub fn next_line(&self) -> Option<String> {
        let cursor = &mut *self.stream.cursor.lock().unwrap();
        cursor.reader.read_until(b'\n', &mut cursor.line).unwrap();
        let line = String::from_utf8_lossy(cursor.line.strip_suffix(b"\n")?).into_owned();
        cursor.line.clear();
        Some(line)
    }

    pub(crate) fn writer(&self) -> File {
        File::options()
            .append(true)
            .open(&self.stream.path)
            .unwrap()
    }

    pub(crate) fn set_quiet(&self) {
        self.stream.is_quiet.store(true, Ordering::Relaxed);
    }
}

impl Stream {
    fn read(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.path).unwrap()).into_owned()
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        let is_quiet = *self.is_quiet.get_mut();
        if is_quiet && !thread::panicking() {
            return;
        }
        let text = self.read();
        let mut lines: Vec<&str> = text.lines().collect();
        if lines.is_empty() {
            return;
        }
        let mut title = self.title.clone();
        if is_quiet && lines.len() > TAIL {
            lines.drain(..lines.len() - TAIL);
            self.path.disable_cleanup(true);
            title += &format!(": the end of {}", self.path.display());
        }
        eprintln!("== {title}\n{}", lines.join("\n"));
    }
}
