//! A sweep returns the rows in its range of time, from any position.

use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, NextAttempt, ReceiverSlot,
};
use noex_durable::backend::auxiliary_tables::{DueMessage, MessageScan};
use noex_durable::backend::{Key, StoredTime};

use super::writer::Writer;

pub(super) async fn conform(writer: &Writer<'_>) {
    let mut all = Vec::new();
    for number in 0..6_u8 {
        let key = Key::new("swept", [number][..].into());
        let slot = ReceiverSlot::entity((number % 3).into());
        let mut rows = AuxiliaryRows {
            slot,
            ..AuxiliaryRows::default()
        };
        for time in 10..14 {
            let id = MessageId {
                lane: vec![0, time].into(),
                ..MessageId::MIN
            };
            let due = NextAttempt::from_stored(time.into());
            rows.set_own(id.clone(), Some(Message::timer(id, due, "cast".into())));
            all.push(DueMessage {
                slot,
                due,
                key: key.key.clone(),
            });
        }
        writer.commit(&key, rows).await;
    }
    all.sort();

    let from = NextAttempt::from_stored(11);
    for after in all.iter().map(Some).chain([None]) {
        let scan = MessageScan {
            kind: "swept".into(),
            slots: [0, 2].map(ReceiverSlot::entity).into(),
            due_by: StoredTime::from_millis(12),
            after: after.cloned(),
            limit: 5,
        };
        let mut expected = all.clone();
        expected.retain(|row| Some(row) > after && scan.slots.contains(&row.slot));
        expected.retain(|row| row.due >= from && row.due.is_due_by(scan.due_by));
        expected.truncate(scan.limit);
        assert_eq!(
            writer.store.auxiliary().sweep(&scan, from).await,
            Ok(expected),
            "{after:?}"
        );
    }
}
