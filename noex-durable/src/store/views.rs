//! `Store::views` and `Store::view`: read the stored views in code.

use std::ops::Bound;

use noex_core::id::EncodedKey;
use noex_core::report;
use noex_gen_server::moving::cause_of;
use noex_gen_server::versions::decode_known;
use noex_gen_server::{HasView, versions};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{StateKey, Store};
use crate::backend::auxiliary::View;
use crate::backend::auxiliary_tables::{PAGE_ROWS, ViewList};
use crate::backend::pages::Rows;
use crate::backend::{Key, StoreError};

/// The maximum number of states in one request.
const STATES_MAX: usize = 16;

impl Store {
    /// Returns up to 256 [views](HasView) of `S` with their keys, without starting any server. To
    /// get the next page, pass the last key as `after`. An empty page marks the end.
    ///
    /// Views are sorted by their encoded keys: unsigned integers are in ascending order, and
    /// shorter strings come first. A view's stored JSON may not decode to the value that this
    /// program would compute, for example because an older version wrote it. In that case, the view
    /// is recomputed from the stored state. If the view can be neither decoded nor computed, it is
    /// logged and skipped.
    ///
    /// Tuple keys are compared field by field.
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or [`StoreError::Codec`]
    /// if `after` can't be encoded.
    ///
    /// # Examples
    /// ```
    /// use noex::store::{Store, StoreError};
    /// # #[derive(serde::Serialize, serde::Deserialize)]
    /// # struct Wallet { cents: u64 }
    /// # #[noex::server(entity, durable, protocol = "wallet")]
    /// # impl Wallet {
    /// #     fn init(_customer: u64) -> Self { Self { cents: 0 } }
    /// #     #[view] fn cents(&self) -> u64 { self.cents }
    /// # }
    ///
    /// async fn total(store: &Store) -> Result<u64, StoreError> {
    ///     let mut total = 0;
    ///     let mut page = store.views::<Wallet>(None).await?;
    ///     while let Some(&(last, _)) = page.last() {
    ///         total += page.iter().map(|(_, cents)| cents).sum::<u64>();
    ///         page = store.views::<Wallet>(Some(last)).await?;
    ///     }
    ///     Ok(total)
    /// }
    /// ```
    pub async fn views<S: HasView<View: DeserializeOwned>>(
        &self,
        after: Option<S::Key>,
    ) -> Result<Vec<(S::Key, S::View)>, StoreError> {
        let mut from = match after {
            Some(key) => Bound::Excluded(key.encoded(S::KEY_CODEC)?),
            None => Bound::Unbounded,
        };
        loop {
            let page = self.list_views::<S>(from, PAGE_ROWS).await?;
            let Some((last, _)) = page.last() else {
                return Ok(Vec::new());
            };
            from = Bound::Excluded(last.clone());

            let mut views = Vec::new();
            for (key, view) in self.decode_views::<S>(page).await? {
                match view {
                    Ok(Some(view)) => {
                        // An entity type can also run as a named server, which has no such key.
                        if let Ok(key) = key.decode() {
                            views.push((key, view));
                        }
                    }
                    Ok(None) => {}
                    Err(error) => {
                        report!(warn, EventKind::ViewFailed, %error, "view left out");
                    }
                }
            }

            if !views.is_empty() {
                return Ok(views);
            }
        }
    }

    /// Returns the [view](HasView) of the entity with this key, or of the server with this name, or
    /// `None` if none is stored. See [`views`](Self::views).
    ///
    /// # Errors
    /// Returns [`StoreError::Unavailable`] if the store does not answer, or [`StoreError::Codec`]
    /// if this program can neither decode nor compute the view.
    pub async fn view<S: HasView<View: DeserializeOwned>>(
        &self,
        key: impl StateKey,
    ) -> Result<Option<S::View>, StoreError> {
        let key = key.encoded(S::KEY_CODEC)?;
        let mut page = self
            .list_views::<S>(Bound::Included(key.clone()), 1)
            .await?;
        page.retain(|(listed, _)| *listed == key);
        match self.decode_views::<S>(page).await?.pop() {
            Some((_, view)) => view,
            None => Ok(None),
        }
    }

    async fn list_views<S: HasView>(
        &self,
        from: Bound<EncodedKey>,
        limit: usize,
    ) -> Result<Vec<(EncodedKey, View)>, StoreError> {
        let kind = S::protocol().into();
        let list = ViewList { kind, from, limit };
        Ok(self.backend().auxiliary().views(&list).await?)
    }

    async fn decode_views<S: HasView<View: DeserializeOwned>>(
        &self,
        page: Vec<(EncodedKey, View)>,
    ) -> Result<Vec<(EncodedKey, Decoded<S>)>, StoreError> {
        let mut views = Vec::new();
        let mut inexact = Vec::new();
        for (key, stored) in page {
            let (view, is_exact) = match parse(&stored) {
                Some((view, is_exact)) => (Some(view), is_exact),
                None => (None, false),
            };
            if !is_exact {
                inexact.push(Key::new(S::protocol(), key.clone()));
            }
            views.push((key, Ok(view)));
        }

        for keys in inexact.chunks(STATES_MAX) {
            for row in self.rows().read_existing(keys).await? {
                let view = contained(|| {
                    let state = decode_known::<S>(row.format, &row.data.unwrap_or_default());
                    Ok(Some(state.map_err(|error| cause_of(&error))?.view()))
                });
                let Key { kind, key } = row.key;
                let index = views.partition_point(|(listed, _)| *listed < key);
                let (_, from_json) = &mut views[index];
                // The state may have a newer format. Then the JSON is the best that there is.
                if view.is_ok() || matches!(from_json, Ok(None)) {
                    let error = |cause| format!("the state of {kind} {key:?} has no view: {cause}");
                    *from_json = view.map_err(error).map_err(StoreError::Codec);
                }
            }
        }
        Ok(views)
    }
}

/// A view, or `None` if its state is gone.
type Decoded<S> = Result<Option<<S as HasView>::View>, StoreError>;

/// Decodes a view, and returns whether it is the one that was stored. JSON loses a NUL and a NaN,
/// the parser may change the last digit of a float, and another program may have other fields.
fn parse<V: Serialize + DeserializeOwned>(stored: &View) -> Option<(V, bool)> {
    let decoded = contained(|| {
        let view: V = serde_json::from_str(&stored.json).map_err(|error| error.to_string())?;
        let is_exact = View::of(&view)?.digest == stored.digest;
        Ok((view, is_exact))
    });
    decoded.ok()
}

/// Runs code of the user, and turns its panic into an error.
pub(crate) fn contained<T>(work: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    versions::contained(work).map_err(|panic| panic.to_string())?
}
