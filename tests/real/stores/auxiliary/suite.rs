//! The cases that every backend must pass for auxiliary rows.

use noex_durable::backend::Backend;

use super::writer::Writer;
use super::{answers, commits, logs, messages, receipts, starts, sweeps, views};

pub(crate) async fn conforms(store: &dyn Backend) {
    assert_eq!(store.auxiliary().check().await, Ok(()));
    let mut writer = Writer::new(store).await;
    Box::pin(receipts::conform(&writer)).await;
    Box::pin(messages::conform(&writer)).await;
    Box::pin(sweeps::conform(&writer)).await;
    Box::pin(logs::conform(&writer)).await;
    Box::pin(views::conform(&writer)).await;
    Box::pin(starts::conform(&writer)).await;
    Box::pin(commits::conform(&mut writer)).await;
    Box::pin(answers::conform(&writer)).await;
}
