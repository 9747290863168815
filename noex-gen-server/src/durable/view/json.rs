//! Pure: turns a view into JSON that each store accepts, with a digest that ignores the order of the
//! entries of maps.

use std::io;
use std::sync::Arc;

use noex_core::sorted::sort;
use serde::Serialize;

/// The limits of a view. A store may have its own limit of the depth, which is higher.
const BYTES_MAX: usize = 256 << 10;
const DEPTH_MAX: usize = 100;

/// What a state looks like to queries.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs, reason = "a store reads and creates it")]
pub struct View {
    /// Changes if the JSON text does.
    pub digest: u64,
    /// JSON text. A store may return the same value in another form.
    pub json: Arc<str>,
}

impl View {
    /// Returns the stored form of a view.
    ///
    /// # Errors
    /// Why the view is bad.
    pub fn of(view: &impl Serialize) -> Result<Self, String> {
        let mut output = Output::default();
        let written = serde_json::to_writer(&mut output, view);
        if output.size > BYTES_MAX {
            let size = output.size;
            return Err(format!(
                "its view of at least {size} bytes is over the limit of {BYTES_MAX}"
            ));
        }
        written.map_err(|error| format!("its view is not JSON: {error}"))?;

        let mut json = String::from_utf8(output.json).expect("JSON is text");
        let (sorted, nuls) = scan(json.as_bytes())?;
        for at in nuls {
            json.replace_range(at..at + 4, "fffd");
        }
        let hash = blake3::hash(&sorted);
        let digest = hash.as_bytes().first_chunk().expect("a hash has 32 bytes");
        Ok(Self {
            digest: u64::from_le_bytes(*digest),
            json: json.into(),
        })
    }

    /// Returns what is stored for a state with a bad view, so that queries find no outdated one.
    #[must_use]
    pub fn null() -> Self {
        let json = "null".into();
        Self { digest: 0, json }
    }
}

/// Collects the JSON of a view, and fails at the limit.
#[derive(Default)]
struct Output {
    json: Vec<u8>,
    /// Includes the bytes that were refused.
    size: usize,
}

impl io::Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.size += bytes.len();
        if self.size > BYTES_MAX {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.json.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns `json` with the entries of each map sorted, and the position of the digits of each
/// `\u0000`.
fn scan(json: &[u8]) -> Result<(Vec<u8>, Vec<usize>), String> {
    let mut sorted = Vec::with_capacity(json.len());
    let mut nuls = Vec::new();
    // Where each entry of the open maps and lists begins, and how many of these there were when each
    // of them was opened.
    let mut starts = Vec::new();
    let mut open = Vec::new();
    let mut is_in_string = false;
    let mut is_escaped = false;

    for (at, &byte) in json.iter().enumerate() {
        sorted.push(byte);
        match byte {
            _ if is_escaped => {
                is_escaped = false;
                if json[at..].starts_with(b"u0000") {
                    nuls.push(at + 1);
                }
            }
            b'\\' => is_escaped = true,
            b'"' => is_in_string = !is_in_string,
            _ if is_in_string => {}
            b'{' | b'[' if open.len() == DEPTH_MAX => {
                return Err(format!("its view has more than {DEPTH_MAX} levels"));
            }
            b'{' | b'[' => {
                open.push(starts.len());
                starts.push(at + 1);
            }
            b',' => starts.push(at + 1),
            b'}' | b']' => {
                let outer = open.pop().unwrap_or_default();
                if byte == b'}' && starts.len() > outer + 1 {
                    starts.push(at + 1);
                    sort_entries(&mut sorted, &starts[outer..]);
                }
                starts.truncate(outer);
            }
            _ => {}
        }
    }

    Ok((sorted, nuls))
}

/// Sorts the entries of the map at the end of `json`. Each ends one byte before the next bound.
fn sort_entries(json: &mut Vec<u8>, bounds: &[usize]) {
    let mut entries = Vec::from_iter(bounds.windows(2).map(|pair| &json[pair[0]..pair[1] - 1]));
    sort(&mut entries);
    let entries = entries.join(&b',');
    json.truncate(bounds[0]);
    json.extend(entries);
    json.push(b'}');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn maps_are_sorted_at_each_level_and_lists_and_strings_are_not() {
        let json = r#"{"b":[2,1,{"y":{},"x":"},\"{"}],"a":{"d":1,"c":[]}}"#;
        let sorted = r#"{"a":{"c":[],"d":1},"b":[2,1,{"x":"},\"{","y":{}}]}"#;
        assert_eq!(scan(json.as_bytes()).unwrap().0, sorted.as_bytes());
    }

    #[test]
    fn a_nul_is_replaced_and_text_that_looks_like_its_escape_is_not() {
        let view = View::of(&["a\0", r"\u0000", "\\\0"]).unwrap();
        assert_eq!(&*view.json, r#"["a\ufffd","\\u0000","\\\ufffd"]"#);
    }
}
