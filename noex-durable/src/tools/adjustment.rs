//! `Adjustment`: an operator's change to the settings of a function. This is not part of the public
//! API.

use std::fmt;
use std::time::Duration;

use noex_core::runtime::sleep;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::backend::{
    Arrays, Backend, Key, LeaseId, Replacement, StoreError, StoredTime, read_row,
};
use crate::jobs::{CONTROLS_TIME, Controls, Setting, key_text};

/// For how long a change is tried again, because the row is missing or others write it.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

const UNKNOWN: &str = "no node has hosted such a function; check its name, and the protocol name \
                       of its owner";
const REMAINS: &str = "keeps its setting; if that is the same key, give that form too";
const NOT_GRADUAL: &str = "only a whole function can be resumed gradually; a key can get a rate";
const NO_KEYS: &str = "it has no keys; add `per(…)` to its `#[job]`";
const NO_LIMITS: &str = "its jobs run on all nodes, so it can only be paused; add `limit`, `rate` \
                         or `per(…)` to its `#[job]`";

/// What to change. The fields that are not set stay as they are.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::exhaustive_structs, reason = "only noex creates it")]
pub struct Adjustment {
    /// The kind of the function's jobs.
    pub kind: String,
    /// The only key that it is for.
    pub key: Option<String>,
    /// The MessagePack of a program's `key`, which is then JSON. It is `None` for a person's.
    #[serde(skip)]
    pub key_encodings: Option<Vec<Vec<u8>>>,
    /// Whether it is for each key without a setting of its own.
    pub each_key: bool,
    /// Whether the limit and the rate are first removed.
    pub reset: bool,
    /// Whether no attempt may begin.
    pub paused: Option<bool>,
    /// Whether the end of a pause spreads out the jobs that wait.
    pub gradually: bool,
    /// The new limit.
    pub limit: Option<usize>,
    /// The new rate.
    pub rate: Option<String>,
}

impl Adjustment {
    /// Selects a program's key. Unlike its JSON, its encodings have the order of its fields.
    pub(super) fn set_key(&mut self, key: &impl Serialize) {
        self.key = Some(key_text(key).unwrap_or_default());
        // A key that can't be encoded has only its JSON.
        let encodings = [rmp_serde::to_vec(key), rmp_serde::to_vec_named(key)];
        self.key_encodings = Some(encodings.into_iter().flatten().collect());
    }

    /// Stores the change. After a pause, waits until each queue knows of it.
    ///
    /// # Errors
    /// [`StoreError::Refused`] with the cause, and those of `backend`.
    pub async fn apply(
        &self,
        backend: &dyn Backend,
        lease: LeaseId,
        now: StoredTime,
    ) -> Result<(), StoreError> {
        let refusal = |cause| StoreError::Refused(format!("{}: {cause}", self.kind.escape_debug()));
        let deadline = Instant::now() + PATIENCE;
        let doubt = loop {
            let old = read_row(backend, &Key::job_controls(&self.kind)).await?;
            // The queues of a type start a moment after its host.
            let is_known = old.data.is_some();
            if is_known {
                let mut controls = Controls::decode(&old);
                let doubt = self.change(&mut controls).map_err(refusal)?;
                if self.paused.is_some() && self.key.is_none() {
                    controls.resumed = if self.gradually { Some(now) } else { None };
                }
                let new = controls.encode(&old).map_err(refusal)?;
                let change = Replacement::new(old, new, None);
                if change.new.data == change.old.data || change.apply(backend, lease).await? {
                    break doubt;
                }
            }
            if Instant::now() >= deadline {
                let busy = "others keep changing the settings of this function, or lock them";
                return Err(if is_known {
                    StoreError::Unavailable(busy.into())
                } else {
                    refusal(UNKNOWN.into())
                });
            }
            sleep(RETRY_INTERVAL).await;
        };

        if self.paused == Some(true) {
            sleep(CONTROLS_TIME).await;
        }
        doubt.map(refusal).map_or(Ok(()), Err)
    }

    /// Returns a hint if a setting remains that may be for the same key.
    pub(super) fn change(&self, controls: &mut Controls) -> Result<Option<String>, String> {
        let has_limits = self.limit.is_some() || self.rate.is_some();
        if self.limit == Some(0) {
            return Err("a limit can't be zero; pause it instead".into());
        }
        if self.each_key && (self.key.is_some() || self.paused.is_some()) {
            return Err("all keys together can only get a limit or a rate".into());
        }
        if self.gradually && (self.key.is_some() || self.paused != Some(false)) {
            return Err(NOT_GRADUAL.into());
        }
        if has_limits && !controls.declared.has_one_queue() {
            return Err(NO_LIMITS.into());
        }
        if has_limits && self.each_key && controls.declared.per.is_none() {
            return Err(NO_KEYS.into());
        }

        let rate = self.rate.as_deref().map(str::parse).transpose()?;
        let change = |setting: &mut Setting| {
            let kept = Some(*setting).filter(|_| !self.reset).unwrap_or_default();
            let is_paused = self.paused.unwrap_or(setting.is_paused);
            *setting = Setting::new(self.limit, rate).over(kept);
            setting.is_paused = is_paused;
            *setting
        };
        let Some(key) = &self.key else {
            let each_key = &mut controls.each_key;
            let function = &mut controls.function;
            change(if self.each_key { each_key } else { function });
            return Ok(None);
        };

        let only_removes = !has_limits && self.paused != Some(true);
        let key = self.stored_key(key, only_removes, controls)?;
        let encodings = self.key_encodings.as_deref().unwrap_or_default();
        let forms = controls.forms_of(&key, encodings, Arrays::Certain);
        for form in forms.into_iter().chain([key.clone()]) {
            change(controls.keys.entry(form).or_default());
        }
        controls.keys.retain(|_, key| *key != Setting::default());
        controls.forget_ended_pauses();

        // A program names its key exactly, and gets no error for another one.
        if self.key_encodings.is_some() {
            return Ok(None);
        }
        for other in controls.forms_of(&key, &[], Arrays::Always) {
            let mut old = controls.keys[&other];
            let new = change(&mut { old });
            // A pause holds in any form, and so does a limit that the other form lacks.
            old.is_paused |= new.is_paused;
            if old.over(new) != new {
                return Ok(Some(format!("{key} is done, but {other} {REMAINS}")));
            }
        }
        Ok(None)
    }

    fn stored_key(&self, key: &str, only_removes: bool, all: &Controls) -> Result<String, String> {
        let shape = all.declared.per.as_ref().map(|per| &per.shape);
        let read = match shape {
            Some(shape) if self.key_encodings.is_none() => shape.read(key),
            Some(_) | None => key.into(),
        };
        // It may be from a release with another `per`.
        let mut forms = vec![read.clone(), key.into()];
        if !key.starts_with('"') && key != "null" {
            forms.push(serde_json::Value::from(key).to_string());
        }
        if only_removes && let Some(key) = forms.iter().find(|key| all.keys.contains_key(*key)) {
            return Ok(key.clone());
        }
        shape.ok_or(NO_KEYS)?.check(&read).map(|()| read)
    }
}

/// Lists what is set, such as `noex.job:chat.think, key "acme": limit 5`.
impl fmt::Display for Adjustment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind)?;
        match &self.key {
            Some(key) => write!(f, ", key {key}")?,
            None if self.each_key => f.write_str(", each key")?,
            None => {}
        }
        let resumed = if self.gradually {
            "resumed gradually"
        } else {
            "resumed"
        };
        let changes = [
            self.reset.then(|| "reset".into()),
            self.paused
                .map(|is| if is { "paused" } else { resumed }.into()),
            self.limit.map(|limit| format!("limit {limit}")),
            self.rate.as_ref().map(|rate| format!("rate {rate}")),
        ];
        let changes: Vec<String> = changes.into_iter().flatten().collect();
        write!(f, ": {}", changes.join(", "))
    }
}
