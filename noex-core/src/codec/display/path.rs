//! Pure: finds the path of a field, such as `items[3].count`, from its position in the bytes.

use super::redaction::looks_like_field;
use crate::codec::msgpack::limits::DEPTH_MAX;
use crate::codec::msgpack::token::{Position, Reader, Token};

/// A longer path is shown with this many steps from its start and from its end.
const STEPS_SHOWN: usize = 6;

/// The maximum number of characters that are shown of a key.
const KEY_LEN_MAX: usize = 40;

/// What is known about the keys on a path. Structs and maps have the same bytes, but the keys of a
/// map are data, which a path must not show.
#[derive(Clone, Copy)]
pub(in crate::codec) struct Keys<'a> {
    /// The starts of the values that were read as maps.
    pub(in crate::codec) maps: &'a [Position],
    /// The start of the value within which no types are known.
    pub(in crate::codec) untyped_from: Position,
}

#[derive(Clone, Copy)]
enum KeyKind {
    Field,
    Data,
    Unknown,
}

/// An array or a map that has been read in part.
struct Level<'de> {
    header: Token<'de>,
    /// The number of complete children. In a map, both keys and values count.
    done: u64,
    key: Token<'de>,
    key_kind: KeyKind,
}

/// Returns the path of the value at `target`, or else of the place where the input ends.
pub(in crate::codec) fn to(
    mut input: Reader<'_>,
    target: Option<Position>,
    keys: Keys<'_>,
) -> String {
    let mut levels: Vec<Level<'_>> = Vec::new();
    let mut usual_kind = KeyKind::Field;
    while Some(input.position()) != target && levels.len() <= DEPTH_MAX {
        let start = input.position();
        let Ok(token) = input.token() else {
            break;
        };
        if start == keys.untyped_from {
            usual_kind = KeyKind::Unknown;
        }
        if token == Token::Mark {
            continue;
        }

        if token.children() > 0 {
            levels.push(Level {
                header: token,
                done: 0,
                key: Token::Nil,
                key_kind: if keys.maps.contains(&start) {
                    KeyKind::Data
                } else {
                    usual_kind
                },
            });
            continue;
        }

        let mut complete = token;
        while let Some(level) = levels.last_mut() {
            level.done += 1;
            level.key = complete;
            if level.done < level.header.children() {
                break;
            }
            complete = level.header;
            levels.pop();
        }
        if levels.is_empty() {
            break;
        }
    }

    let mut steps: Vec<String> = levels.iter().map_while(Level::step).collect();
    if steps.len() > 2 * STEPS_SHOWN {
        steps.drain(STEPS_SHOWN..steps.len() - STEPS_SHOWN);
        steps.insert(STEPS_SHOWN, ".…".to_owned());
    }
    steps.concat().trim_start_matches('.').to_owned()
}

/// Returns the position of the only token that matches within the value at `start`.
pub(in crate::codec) fn only_match(
    mut input: Reader<'_>,
    start: Position,
    is_match: &dyn Fn(Token<'_>) -> bool,
) -> Option<Position> {
    while input.position() != start {
        input.token().ok()?;
    }
    let mut left = 1_u64;
    let mut found = None;
    while left > 0 {
        let position = input.position();
        let token = input.token().ok()?;
        left = (left - 1).saturating_add(token.children());
        if is_match(token) && found.replace(position).is_some() {
            return None;
        }
    }
    found
}

impl Level<'_> {
    /// Returns the step to the current child, or `None` if that is the key of a map.
    fn step(&self) -> Option<String> {
        Some(match self.header {
            Token::Array(_) => format!("[{}]", self.done),
            _ if self.done.is_multiple_of(2) => return None,
            _ if let Some(field) = self.field() => {
                let shown: String = field.chars().take(KEY_LEN_MAX).collect();
                format!(".{}", shown.escape_debug())
            }
            _ => format!("[entry {}]", self.done / 2),
        })
    }

    /// Returns the current key if it is the name of a field or a variant.
    fn field(&self) -> Option<&str> {
        let Token::Text(key) = self.key else {
            return None;
        };
        let key = str::from_utf8(key).ok()?;
        match self.key_kind {
            KeyKind::Field => Some(key),
            KeyKind::Unknown if looks_like_field(key) => Some(key),
            KeyKind::Unknown | KeyKind::Data => None,
        }
    }
}
