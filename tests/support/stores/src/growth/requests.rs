//! `Requests`: what nodes and tools ask of the rows in `fill.sql`.

use std::ops::Bound;
use std::slice;
use std::sync::Arc;

use noex::Node;
use noex::store::Store;
use noex_core::id::EncodedKey;
use noex_durable::backend::auxiliary::{
    AuxiliaryRows, Message, MessageId, MessageNumber, NextAttempt, Receipt, Receiver, ReceiverSlot,
    View,
};
use noex_durable::backend::auxiliary_tables::{
    Backlog, LogPosition, LogRead, MessageList, MessageScan, RowVerdict, ViewList,
};
use noex_durable::backend::message_page::{LaneRead, RangeRead};
use noex_durable::backend::{
    Backend, Commit, DueRows, Key, LeaseId, Replacement, Row, RowLane, Scan, StartRead, StoredTime,
    Version,
};

use super::counter::{Cost, PageCounter};

const NOW: StoredTime = StoredTime::from_millis(1_000_000);
const SLOT: ReceiverSlot = ReceiverSlot::entity(7);

pub struct Requests<'a> {
    counter: &'a PageCounter,
    url: &'a str,
    /// The number of rows of each shape.
    rows: u64,
    store: Arc<dyn Backend>,
    lease: LeaseId,
    costs: Vec<Cost>,
}

impl<'a> Requests<'a> {
    /// Creates a store with this many `rows` of each shape, at least 1,000. The scans of a node are
    /// planned first, while the tables are empty.
    pub async fn prepare(counter: &'a PageCounter, url: &'a str, rows: u64) -> Self {
        let store = noex_store::open(url).await.unwrap();
        let lease = store.begin_lease().await.unwrap();
        let requests = Self {
            counter,
            url,
            rows,
            store,
            lease,
            costs: Vec::new(),
        };

        counter.server.psql("ANALYZE");
        assert_eq!(requests.states("gone", None).await, 0);
        assert_eq!(requests.receivers("due").await, 0);
        assert_eq!(requests.page("long").await, []);
        assert_eq!(requests.store.auxiliary().backlog(NOW).await, Ok(vec![]));
        counter
            .server
            .psql(&include_str!("fill.sql").replace("{rows}", &rows.to_string()));
        requests
    }

    /// Makes all requests, and returns their costs.
    pub async fn run(mut self) -> Vec<Cost> {
        self.counter.reset();
        self.read_states().await;
        self.read_messages().await;
        self.read_other_rows().await;
        self.use_tools().await;
        self.write().await;

        self.store.renew(self.lease, &[]).await.unwrap();
        self.store.close(self.lease).await.unwrap();
        self.record("renew and end a lease");

        let node = Node::start_local().await;
        let backend = noex_store::open(self.url).await.unwrap();
        let store = Store::open(node.local(), backend).await.unwrap();
        assert!(store.conflicts().had_states_of("gone"));
        node.stop().await;
        self.record("start a node");
        self.costs
    }

    async fn read_states(&mut self) {
        assert_eq!(self.states("gone", None).await, 1);
        self.record("list states after tombstones");
        assert_eq!(self.states("kept", None).await, 256);
        self.record("list states");
        assert_eq!(self.states("kept", Some(NOW)).await, 0);
        let alarms = ["gone", "kept", "due"].map(|kind| DueRows::Alarms(kind.into()));
        assert_eq!(
            self.store.are_due(&alarms, NOW).await,
            Ok(vec![false, false, true])
        );
        self.record("scan distant alarms");
        assert_eq!(self.states("due", Some(NOW)).await, 256);
        self.record("scan due alarms");

        let keys = [last("gone")];
        assert!(self.store.read(&keys).await.unwrap()[0].is_some());
        let starts = [StartRead {
            key: last("kept"),
            has_log: true,
            has_view: true,
            calls: [[1; 16]].into(),
        }];
        let (_, started) = self.store.read_for_starts(&keys, &starts).await.unwrap();
        assert_eq!(started[0].log.as_ref().unwrap().first, self.rows);
        self.record("load a state");
    }

    async fn read_messages(&mut self) {
        for (request, kind, expected) in [
            ("scan distant timers", "kept", 0),
            ("scan due timers", "due", 1_000),
            ("scan simultaneous timers", "crowded", 1),
            ("scan a long lane", "long", 1),
            ("scan blocked receivers", "receivers", 1),
            ("scan blocked lanes", "lanes", 1),
        ] {
            assert_eq!(self.receivers(kind).await, expected, "{request}");
            self.record(request);
        }
        for (request, kind, expected) in [
            ("read beside distant timers", "kept", 0),
            ("read beside due timers", "due", 0),
            ("read simultaneous timers", "crowded", 256),
            ("read a long lane", "long", 256),
            ("read blocked lanes", "lanes", 1),
        ] {
            assert_eq!(self.page(kind).await.len(), expected, "{request}");
            self.record(request);
        }

        let scan = MessageScan {
            kind: "due".into(),
            slots: ReceiverSlot::all().collect(),
            due_by: NOW,
            after: None,
            limit: 1_000,
        };
        let recent = self
            .store
            .auxiliary()
            .sweep(&scan, NextAttempt::at(NOW))
            .await;
        assert_eq!(recent, Ok(vec![]));
        self.record("sweep past overdue timers");

        let tables = self.store.auxiliary();
        let lanes = [LaneRead {
            key: last("long"),
            from: id("last", 0),
            limit: 1_000,
        }];
        assert_eq!(
            tables.lanes(&lanes).await.unwrap()[0].unwrap().length,
            1_000
        );
        let ranges = [RangeRead {
            key: last("crowded"),
            lanes: "".into().."z".into(),
            limit: 100,
        }];
        assert_eq!(tables.ranges(&ranges).await.unwrap()[0].len(), 100);
        self.record("read the fronts of lanes");

        for (request, now, shapes) in [
            ("count the backlog", NOW, 6),
            ("count distant timers too", Backlog::ANY_TIME, 7),
        ] {
            let backlogs = self.store.auxiliary().backlog(now).await.unwrap();
            let waiting: u64 = backlogs.iter().map(|backlog| backlog.waiting).sum();
            assert_eq!(waiting, shapes * self.rows + 3, "{backlogs:?}");
            self.record(request);
        }
    }

    async fn read_other_rows(&mut self) {
        let store = Arc::clone(&self.store);
        let tables = store.auxiliary();
        let key = last("kept");

        assert_eq!(
            tables.receipts(&[(key.clone(), [1; 16])]).await,
            Ok(vec![vec![]])
        );
        assert_eq!(
            tables.receipts_from(&key, [0; 16]).await.unwrap().len(),
            256
        );
        assert_eq!(tables.remove_summaries(&key).await, Ok(0));
        self.record("read receipts");

        let logs = [LogRead {
            key: key.clone(),
            from: LogPosition::After(0),
            limit: 256,
        }];
        assert_eq!(
            tables.entries(self.lease, &logs).await.unwrap()[0]
                .entries
                .len(),
            1
        );
        assert_eq!(
            tables
                .entry_times(&key, self.rows..self.rows + 1)
                .await
                .unwrap()
                .len(),
            1
        );
        self.record("read a trimmed log");

        let list = ViewList {
            kind: "kept".into(),
            from: Bound::Unbounded,
            limit: 256,
        };
        assert_eq!(tables.views(&list).await.unwrap().len(), 256);
        assert_eq!(tables.view_digests(&[key]).await, Ok(vec![None]));
        self.record("read views");

        assert_eq!(tables.purge(NOW).await, Ok(false));
        self.record("purge nothing");
    }

    async fn use_tools(&mut self) {
        let reader = noex_store::open_to_read(self.url).await.unwrap();
        let tables = reader.auxiliary();
        self.record("open the store of a tool");

        let usage = reader.usage().await.unwrap();
        let lines = serde_json::to_value(usage.lines()).unwrap();
        let counts = lines
            .as_array()
            .unwrap()
            .iter()
            .map(|line| line["rows"].as_u64().unwrap());
        assert_eq!(counts.sum::<u64>(), 12 * self.rows + 5, "{lines}");
        self.record("measure the usage");

        let mut list = MessageList {
            kind: "lanes".into(),
            is_parked_only: false,
            after: None,
        };
        assert_eq!(tables.list_messages(&list).await.unwrap().len(), 256);
        self.record("list messages");
        let sender: RowLane = serde_json::from_value("unknown".into()).unwrap();
        tables.skip_to_sender(&list, &sender).await.unwrap();
        self.record("search for a sender");
        list.is_parked_only = true;
        assert_eq!(tables.list_messages(&list).await.unwrap().len(), 1);
        self.record("list parked messages among failed ones");

        let first = (NextAttempt::EARLIEST, EncodedKey::default());
        let timers = tables.next_due("kept", &first, 50).await.unwrap();
        let times = timers
            .iter()
            .map(|timer| timer.due.to_stored() - 9_000_000_000_000);
        assert!(times.eq(1..=50), "{timers:?}");
        self.record("list distant timers");
        assert_eq!(
            tables.next_due("crowded", &first, 50).await.unwrap().len(),
            1
        );
        self.record("list simultaneous timers");

        let message = [(last("long"), id("last", 500))];
        for (verdict, changed) in [
            (RowVerdict::Hasten, 0),
            (RowVerdict::GiveUp, 0),
            (RowVerdict::Retry, 0),
            (RowVerdict::Park, 1),
            (RowVerdict::Discard, 1),
        ] {
            assert_eq!(
                self.store.auxiliary().settle(&message, verdict).await,
                Ok(changed)
            );
        }
        self.record("park, retry and discard");
    }

    async fn write(&mut self) {
        let state = |version| Row::plain(last("long"), Version::new(version), Some("".into()));
        let commit = |row, auxiliary| Commit {
            row,
            auxiliary: Some(Arc::new(auxiliary)),
        };
        let sent = AuxiliaryRows {
            sent: vec![(
                Receiver {
                    key: last("long"),
                    slot: SLOT,
                },
                message(id("last", 0)),
            )],
            ..AuxiliaryRows::default()
        };
        self.commit(commit(state(1), sent)).await;
        self.record("send the first message");

        self.commit(Commit {
            row: state(2),
            auxiliary: None,
        })
        .await;
        let full = commit(state(3), rows_of_each_table());
        let locked = self.store.locked(self.lease, slice::from_ref(&full)).await;
        assert!(locked.unwrap().is_empty());
        self.commit(full).await;
        let replacement = Replacement {
            old: state(3),
            new: state(4),
            auxiliary: None,
        };
        assert_eq!(
            self.store.replace(self.lease, [replacement].into()).await,
            Ok(vec![])
        );
        self.record("commit");

        let deleted = Row::deleted(last("long"), Version::new(5));
        self.commit(commit(deleted, AuxiliaryRows::default())).await;
        self.record("delete a state with a long lane");

        let later = StoredTime::from_millis(3_000_000);
        self.store.auxiliary().purge(later).await.unwrap();
        self.record("purge receipts and entries");
    }

    fn record(&mut self, request: &'static str) {
        let costs = self.counter.take(request);
        assert!(
            !costs.is_empty(),
            "no statement was counted for {request:?}"
        );
        self.costs.extend(costs);
    }

    async fn commit(&self, commit: Commit) {
        assert_eq!(
            self.store.write(self.lease, [commit].into()).await,
            Ok(vec![])
        );
    }

    async fn states(&self, kind: &str, due_by: Option<StoredTime>) -> usize {
        let scan = Scan {
            kind: kind.into(),
            due_by,
            after: None,
            limit: 256,
        };
        self.store.scan(&scan).await.unwrap().len()
    }

    /// Counts the receivers on the first page of a scan, and asserts that `are_due` agrees.
    async fn receivers(&self, kind: &str) -> usize {
        let scan = MessageScan {
            kind: kind.into(),
            slots: ReceiverSlot::all().collect(),
            due_by: NOW,
            after: None,
            limit: 1_000,
        };
        let found = self.store.auxiliary().scan_messages(&scan).await.unwrap();
        let rows = [DueRows::Messages(scan.kind, scan.slots)];
        assert_eq!(
            self.store.are_due(&rows, NOW).await,
            Ok(vec![!found.is_empty()])
        );
        found.len()
    }

    async fn page(&self, kind: &str) -> Vec<Message> {
        let reads = [Receiver {
            key: last(kind),
            slot: SLOT,
        }
        .into()];
        let pages = self.store.auxiliary().messages(self.lease, &reads, NOW);
        pages.await.unwrap().remove(0)
    }
}

/// Returns rows for the parts of a commit of the receiver with the long lane.
fn rows_of_each_table() -> AuxiliaryRows {
    let receipt = |part| Receipt {
        id: [1; 16],
        part,
        digest: 0,
        expires: NOW,
        reply: None,
    };
    let stored = |id: MessageId| (id.clone(), Some(message(id)));
    AuxiliaryRows {
        receipts: vec![receipt(0)],
        summaries: vec![(last("long"), receipt(Receipt::SUMMARY))],
        own: [
            (id("last", 1), None),
            (id("last", 2), None),
            stored(id("last", 3)),
            stored(id("\0new", 0)),
            stored(id("\0kept", 0)),
        ]
        .into(),
        expected: [id("last", 2), id("last", 3)].into(),
        kept: [id("\0kept", 0)].into(),
        slot: SLOT,
        entries: vec![(1, "".into()), (2, "".into())],
        first: Some(2),
        view: Some(View {
            digest: 1,
            json: "{}".into(),
        }),
        ..AuxiliaryRows::default()
    }
}

fn last(kind: &str) -> Key {
    Key::new(kind, b"last"[..].into())
}

fn id(lane: &'static str, number: u64) -> MessageId {
    MessageId {
        lane: lane.into(),
        number: MessageNumber::from_stored(number),
    }
}

fn message(id: MessageId) -> Message {
    Message {
        id,
        due: NextAttempt::AT_ONCE,
        since: NOW,
        failures: 0,
        error: None,
        data: "".into(),
    }
}
