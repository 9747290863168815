//! `Permission`: the coordinator's confirmation that a child is still listed, just before it starts.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use noex_core::ExitReason;
use noex_durable::{Claim, Store};
use tokio::time::{sleep, timeout};

use super::message::Note;
use super::notes::Notes;
use super::replica::RETRY_DELAY;
use crate::plan::ItemId;

/// How long a host keeps a claim in the store without the permission. It doubles each time.
const HOLD_TIME: Duration = Duration::from_secs(2);

pub(crate) struct Permission {
    pub(crate) notes: Arc<Notes>,
    pub(crate) note: Note,
}

impl Permission {
    /// Claims the item in the store, and then waits for the permission. In the other order, the child
    /// could be terminated in between. If it was, the host drops this future.
    pub(crate) async fn claim(
        self,
        store: Option<Store>,
        item: &ItemId,
    ) -> Result<Option<Claim>, ExitReason> {
        let Some(store) = store else {
            self.granted().await;
            return Ok(None);
        };
        let mut hold_time = HOLD_TIME;
        loop {
            let claim = store.claim(item).await.map_err(ExitReason::error)?;
            let mut granted = pin!(self.granted());
            if timeout(hold_time, &mut granted).await.is_ok() {
                return Ok(Some(claim));
            }
            // A host that is cut off from the coordinator must leave the child to the other side.
            drop(claim);
            granted.await;
            hold_time = hold_time.saturating_mul(2);
        }
    }

    async fn granted(&self) {
        while self.notes.send(self.note.clone()).await != Ok(true) {
            sleep(RETRY_DELAY).await;
        }
    }
}
