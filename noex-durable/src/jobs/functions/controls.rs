//! Pure: `Controls`, what a function declares, and what operators have set for it.
//!
//! They are not the state of a queue, because a tool would have to reach each of eight queues. A
//! key is JSON, and the declaration gives its kind, so that pausing `"17"` can't silently miss
//! `17`. A setting keeps the form of its key that a tool was given, and the queue decodes it as the
//! type of the key.
//!
//! The hash of a key includes the name in `per`. If that name changes or `per` is removed, the
//! controls remember it for as long as any key is paused. Release 0.1.9 drops the earlier names
//! when it writes the controls.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use noex_core::codec::{decode_value, encode_value};
use noex_gen_server::durable::Rate;
use serde::{Deserialize, Serialize};

use super::job_key::{JobKey, KeyShape};
use crate::backend::{Arrays, Forms, KeyHash, Row, StoredTime};
use crate::jobs::JobFunction;

/// Each queue that has jobs reads the row once a second.
const BYTES_MAX: usize = 256 << 10;

/// The stored controls of a function. This is not part of the public API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Controls {
    /// The tools have no other way to know this.
    pub(crate) declared: Declared,
    pub(crate) function: Setting,
    pub(crate) each_key: Setting,
    /// The keys are JSON, in any form that a tool prints.
    pub(crate) keys: BTreeMap<String, Setting>,
    /// When the last pause of the function has ended, if its jobs are to be spread out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) resumed: Option<StoredTime>,
    /// The names that `per` has had while a key was paused. Jobs may still wait under them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) earlier: BTreeSet<String>,
    /// The paused keys that their jobs have in another form, and that form. A release with another
    /// `per` lacks the type that converts them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) texts: BTreeMap<String, String>,
}

/// What the attribute says in the release that has last run the first queue.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Declared {
    pub(crate) function: Setting,
    pub(crate) per: Option<DeclaredKey>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeclaredKey {
    pub(crate) name: String,
    pub(crate) shape: KeyShape,
    setting: Setting,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Setting {
    #[serde(rename = "paused", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) limit: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rate: Option<Rate>,
}

impl Controls {
    /// A damaged row has no settings, and is replaced when the first queue starts.
    pub(crate) fn decode(row: &Row) -> Self {
        decode_value(row.data.as_deref().unwrap_or_default()).unwrap_or_default()
    }

    /// Takes a new declaration. Returns `true` if settings were made for the keys of another `per`.
    pub(crate) fn declare(&mut self, new: Declared) -> bool {
        let name = |declared: &Declared| declared.per.as_ref().map(|per| per.name.clone());
        let is_other = name(&self.declared) != name(&new);
        self.earlier.extend(name(&self.declared));
        if let Some(per) = &new.per {
            self.earlier.remove(&per.name);
        }
        self.declared = new;
        self.forget_ended_pauses();
        is_other && (!self.keys.is_empty() || self.each_key != Setting::default())
    }

    /// Records the forms that the jobs of the paused keys have.
    pub(crate) fn add_texts(&mut self, key_type: JobKey) {
        for (stored, setting) in &self.keys {
            if setting.is_paused
                && !self.texts.contains_key(stored)
                && let Some(text) = key_type.of_setting(stored)
            {
                self.texts.insert(stored.clone(), text);
            }
        }
    }

    pub(crate) fn forget_ended_pauses(&mut self) {
        let is_paused = |key: &String| self.keys.get(key).is_some_and(|set| set.is_paused);
        self.texts.retain(|key, _| is_paused(key));
        if !self.keys.values().any(|setting| setting.is_paused) {
            self.earlier.clear();
        }
    }

    /// Returns the paused keys of the names that `per` has had before this `name`.
    pub(crate) fn held_keys(&self, name: Option<&str>) -> Vec<KeyHash> {
        // The queue may have failed to store its declaration.
        let declared = self.declared.per.iter().map(|per| &per.name);
        let mut held = Vec::new();
        for earlier in self.earlier.iter().chain(declared) {
            if Some(earlier.as_str()) == name {
                continue;
            }
            for (key, _) in self.keys.iter().filter(|(_, setting)| setting.is_paused) {
                held.push(KeyHash::of(earlier, key));
                held.extend(self.texts.get(key).map(|text| KeyHash::of(earlier, text)));
            }
        }
        held
    }

    /// Returns those of `keys` that are paused in any form.
    #[must_use]
    pub fn paused_among<'a>(&self, keys: &[&'a str]) -> Vec<&'a str> {
        let mut keys = keys.to_vec();
        if self.has_text_keys() {
            keys.retain(|key| self.keys.get(*key).is_some_and(|set| set.is_paused));
            return keys;
        }
        let paused = self.keys.iter().filter(|(_, setting)| setting.is_paused);
        let paused = Vec::from_iter(paused.map(|(key, _)| Forms::of(key, Arrays::Certain)));
        keys.retain(|key| {
            let key = Forms::of(key, Arrays::Certain);
            paused.iter().any(|other| key.is_same_key(other))
        });
        keys
    }

    /// Returns the stored forms of `key`, or those that may be with `Arrays::Always`. `encodings`
    /// are what its type has made of it, if that is known.
    pub(crate) fn forms_of(&self, key: &str, encodings: &[Vec<u8>], arrays: Arrays) -> Vec<String> {
        let forms = Forms::of(key, arrays);
        let is_form = |stored: &str| {
            let other = Forms::of(stored, arrays);
            let is_reading = |bytes: &Vec<u8>| other.plain.contains(&bytes[..].into());
            forms.is_same_key(&other) || encodings.iter().any(is_reading)
        };
        let is_key = |stored: &&String| *stored == key || !self.has_text_keys() && is_form(stored);
        self.keys.keys().filter(is_key).cloned().collect()
    }

    /// Returns the settings of keys, also under the texts that their jobs have.
    pub(crate) fn keys_for(&self, key_type: JobKey) -> BTreeMap<String, Setting> {
        let mut keys = self.keys.clone();
        for (stored, other) in &self.keys {
            if let Some(key) = key_type.of_setting(stored) {
                let setting = keys.entry(key).or_default();
                setting.is_paused |= other.is_paused;
                *setting = setting.over(*other);
            }
        }
        keys
    }

    /// Returns the row that follows the `old` one.
    pub(crate) fn encode(&self, old: &Row) -> Result<Row, String> {
        let data = encode_value(self).expect("plain data can be encoded");
        let had = old.data.as_ref().map_or(0, bytes::Bytes::len);
        if data.len() > BYTES_MAX && self.keys.len() > Self::decode(old).keys.len() {
            return Err(format!(
                "the settings of this function have {had} bytes, and can't have more than \
                 {BYTES_MAX}; reset those of some keys"
            ));
        }
        Ok(Row::plain(old.key.clone(), old.version.next(), Some(data)))
    }

    fn has_text_keys(&self) -> bool {
        matches!(&self.declared.per, Some(per) if per.shape == KeyShape::Text)
    }
}

impl Declared {
    pub(crate) fn of(function: &JobFunction) -> Self {
        let options = function.options;
        Self {
            function: Setting::new(options.limit, options.rate),
            per: options.per.map(|per| DeclaredKey {
                name: per.name.into(),
                shape: (function.key.shape)(),
                setting: Setting::new(per.limit, per.rate),
            }),
        }
    }

    /// See [`JobOptions::has_one_queue`](noex_gen_server::durable::JobOptions::has_one_queue).
    pub(crate) fn has_one_queue(&self) -> bool {
        *self != Self::default()
    }
}

impl Setting {
    pub(crate) const fn new(limit: Option<usize>, rate: Option<Rate>) -> Self {
        Self {
            is_paused: false,
            limit,
            rate,
        }
    }

    /// Takes from `base` what this does not set.
    pub(crate) fn over(self, base: Self) -> Self {
        Self {
            is_paused: self.is_paused,
            limit: self.limit.or(base.limit),
            rate: self.rate.or(base.rate),
        }
    }

    /// Returns the time between two beginnings, which is zero without a rate.
    pub(crate) fn interval(self) -> Duration {
        self.rate.map_or(Duration::ZERO, Rate::interval)
    }
}
