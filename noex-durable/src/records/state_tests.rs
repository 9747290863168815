//! Tests of [`RecordState`]. A state is a number, which is also its encoding and its hash.

use bytes::Bytes;
use noex_core::CallError;
use noex_core::codec::{StateHasher, encode_to_store};

use super::*;
use crate::backend::auxiliary::View;

struct Number(u8);

impl Storable for Number {
    fn encode_within(
        &self,
        limit: usize,
        hasher: Option<&StateHasher>,
    ) -> Result<Unchecked, CallError> {
        encode_to_store(&self.0, limit, hasher)
    }

    fn to_store(&self, own: Unchecked) -> Result<EncodedState, CallError> {
        let data = own.check()?;
        Ok(EncodedState { format: 0, data })
    }

    fn in_written_format(&self) -> Result<EncodedState, CallError> {
        self.to_store(self.encode_within(1, None)?)
    }

    fn stored_view(&self) -> Option<Result<View, String>> {
        None
    }
}

/// Returns the record of the state 1, with the version 7.
fn loaded(alarm: Option<u64>) -> RecordState {
    let mut record = RecordState::new(Version::new(7));
    record.handle_loaded(
        LastRow::Exact { hash: 1 },
        alarm.map(StoredTime::from_millis),
    );
    record
}

/// Queues the commit of a state as the shell does, if it needs one.
fn commit(record: &mut RecordState, state: u8) -> Option<Commit> {
    let value = Number(state);
    let snapshot = (!record.is_deleted()).then(|| Snapshot {
        value: &value,
        data: value.encode_within(1, None).unwrap(),
        hash: state.into(),
    });
    if !record.needs_commit(snapshot.as_ref()) {
        return None;
    }
    let (commit, drafted) = record.draft(&Key::claim(b""), snapshot).unwrap();
    record.handle_queued(commit.row.version, drafted);
    Some(commit)
}

fn end_handler(record: &mut RecordState, state: u8) -> Option<Commit> {
    if record.end_handler() {
        commit(record, state)
    } else {
        None
    }
}

#[test]
fn only_a_changed_state_is_written() {
    let mut record = loaded(None);
    assert_eq!(end_handler(&mut record, 1), None);
    let commit = end_handler(&mut record, 2).unwrap();
    assert_eq!(commit.row.version, Version::new(8));
    assert_eq!(commit.auxiliary, None);
    assert_eq!(end_handler(&mut record, 2), None);
}

#[test]
fn each_transition_of_the_access_is_as_in_the_table() {
    use Access::{Delete, Read, Write};
    let inputs: [fn(&mut RecordState); 3] =
        [RecordState::set_read_only, RecordState::delete, |record| {
            record.end_handler();
        }];
    let table = [
        (Write, [Read, Delete, Write]),
        (Read, [Read, Delete, Write]),
        (Delete, [Delete, Delete, Delete]),
    ];
    for (before, expected) in table {
        let after = inputs.map(|input| {
            let mut record = loaded(None);
            record.access = before;
            input(&mut record);
            record.access
        });
        assert_eq!(after, expected, "{before:?}");
    }
}

#[test]
fn a_read_only_handler_needs_no_snapshot_unless_it_sets_the_alarm_or_adds_a_row() {
    let changes: [fn(&mut RecordState); 3] = [
        |_| {},
        |record| record.set_alarm(Some(StoredTime::from_millis(5))),
        |record| _ = record.collected().append(Ok(Bytes::new())),
    ];
    let needs_snapshot = changes.map(|change| {
        let mut record = loaded(None);
        record.set_read_only();
        change(&mut record);
        record.end_handler()
    });
    assert_eq!(needs_snapshot, [false, true, true]);
}

#[test]
fn an_alarm_is_stored_until_the_last_commit_of_its_handler() {
    let mut record = loaded(Some(5));
    assert!(record.ring(StoredTime::from_millis(5)));
    assert_eq!(record.alarm(), None);
    assert_eq!(
        commit(&mut record, 2).unwrap().row.due,
        Some(StoredTime::from_millis(5))
    );
    assert_eq!(end_handler(&mut record, 2).unwrap().row.due, None);
}

#[test]
fn a_deletion_is_written_once_and_without_the_alarm() {
    let mut record = loaded(Some(5));
    record.delete();
    let commit = end_handler(&mut record, 1).unwrap();
    assert_eq!(commit.row, Row::deleted(Key::claim(b""), Version::new(8)));
    assert_eq!(end_handler(&mut record, 1), None);
}

#[test]
fn an_outdated_row_is_written_once_and_is_kept_until_the_state_changes() {
    let mut record = RecordState::new(Version::new(7));
    let row = Box::new(EncodedState {
        format: 0,
        data: "more".into(),
    });
    record.handle_loaded(LastRow::Outdated { hash: 1, row }, None);
    assert_eq!(
        end_handler(&mut record, 1).unwrap().row.data.unwrap(),
        "more"
    );
    assert_eq!(end_handler(&mut record, 1), None);
    record.set_alarm(Some(StoredTime::from_millis(5)));
    assert_eq!(
        end_handler(&mut record, 1).unwrap().row.data.unwrap(),
        "more"
    );
    assert_eq!(
        end_handler(&mut record, 2).unwrap().row.data.unwrap(),
        vec![2]
    );
}

#[test]
fn after_its_first_auxiliary_row_each_commit_of_a_server_has_some() {
    let mut record = loaded(None);
    record.collected().append(Ok(Bytes::new()));
    let first = end_handler(&mut record, 1).unwrap().auxiliary.unwrap();
    assert_eq!(first.entries.len(), 1);
    let second = end_handler(&mut record, 2).unwrap().auxiliary.unwrap();
    assert_eq!(*second, AuxiliaryRows::default());
}

#[test]
fn a_server_waits_while_too_many_rows_are_not_stored() {
    let mut record = loaded(None);
    for _ in 0..1_024 {
        record.collected().append(Ok(Bytes::new()));
    }
    end_handler(&mut record, 1);
    assert!(record.awaits_commits());
    record.handle_stored(Version::new(8));
    assert!(!record.awaits_commits());
}

#[test]
fn each_transition_of_the_fate_is_as_in_the_table() {
    let failed = |cause: &str| Fate::Failed(cause.into());
    let refused = |cause| Fate::Refused(format!("its commit was refused: {cause}").into());
    let table = [
        (Fate::Healthy, failed("new")),
        (failed("old"), failed("old")),
        (refused("old"), refused("old")),
    ];
    for (before, after_failure) in table {
        let mut record = loaded(None);
        record.post();
        record.fate = before.clone();
        record.handle_failed(&"new");
        assert_eq!(record.fate, after_failure);
        record.fate = before;
        record.handle_refused("new");
        assert_eq!(record.fate, refused("new"));
    }
}
