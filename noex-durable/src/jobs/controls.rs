//! Pure: `Controls`, what a function declares, and what operators have set for it.

use std::collections::BTreeMap;
use std::time::Duration;

use noex_core::codec::{decode_value, encode_value};
use noex_core::id::EncodedKey;
use noex_gen_server::durable::Rate;
use serde::{Deserialize, Serialize};

use super::JobFunction;
use super::job_key::{JobKey, KeyShape};
use crate::backend::{Arrays, Row, WrittenKey};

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

/// Finds a key among others that may have another form. Only one side of a comparison is read as an
/// array, because two objects with different names can have the same values.
struct Forms<'a> {
    as_written: BTreeMap<EncodedKey, &'a str>,
    with_arrays: BTreeMap<EncodedKey, &'a str>,
    arrays: Arrays,
}

impl Controls {
    /// A damaged row has no settings, and is replaced when the first queue starts.
    pub(crate) fn decode(row: &Row) -> Self {
        decode_value(row.data.as_deref().unwrap_or_default()).unwrap_or_default()
    }

    /// Takes a new declaration. Returns `true` if settings were made for the keys of another `per`.
    pub(super) fn declare(&mut self, new: Declared) -> bool {
        let name = |declared: &Declared| declared.per.as_ref().map(|per| per.name.clone());
        let is_other = name(&self.declared) != name(&new);
        self.declared = new;
        is_other && (!self.keys.is_empty() || self.each_key != Setting::default())
    }

    /// Returns those of `keys` that are paused in any form.
    #[must_use]
    pub fn paused_among<'a>(&self, keys: &[&'a str]) -> Vec<&'a str> {
        let paused = self.keys.iter().filter(|(_, setting)| setting.is_paused);
        let paused = Forms::of(paused.map(|(key, _)| &**key), Arrays::Certain);
        let mut keys = keys.to_vec();
        keys.retain(|key| paused.find(key).is_some());
        keys
    }

    /// Returns the form in which `key` has a setting.
    pub(crate) fn stored_form<'a>(&'a self, key: &'a str, arrays: Arrays) -> Option<&'a str> {
        if self.keys.contains_key(key) {
            return Some(key);
        }
        Forms::of(self.keys.keys().map(String::as_str), arrays).find(key)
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
        Ok(Row {
            data: Some(data),
            ..Row::deleted(old.key.clone(), old.version.next())
        })
    }
}

impl<'a> Forms<'a> {
    fn of(keys: impl Iterator<Item = &'a str> + Clone, arrays: Arrays) -> Self {
        let index = |arrays| {
            let entries = |key| Self::readings(key, arrays).map(move |reading| (reading, key));
            keys.clone().flat_map(entries).collect()
        };
        Self {
            as_written: index(Arrays::Never),
            with_arrays: index(arrays),
            arrays,
        }
    }

    fn find(&self, key: &str) -> Option<&'a str> {
        let find = |index: &BTreeMap<_, &'a str>, arrays| {
            Self::readings(key, arrays).find_map(|reading| index.get(&reading).copied())
        };
        let found = find(&self.with_arrays, Arrays::Never)
            .or_else(|| find(&self.as_written, self.arrays))?;
        // These are two texts, and not two forms, even if they show the same bytes.
        let squeezed = |text: &str| text.replace(' ', "").to_lowercase();
        let is_other = found != key && key.contains('"') && squeezed(found) == squeezed(key);
        if is_other { None } else { Some(found) }
    }

    fn readings(key: &str, arrays: Arrays) -> std::vec::IntoIter<EncodedKey> {
        let readings = WrittenKey::parse(key).map(|key| key.readings(arrays));
        readings.unwrap_or_default().into_iter()
    }
}

impl Declared {
    pub(super) fn of(function: &JobFunction) -> Self {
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
    pub(super) fn interval(self) -> Duration {
        self.rate.map_or(Duration::ZERO, Rate::interval)
    }
}
