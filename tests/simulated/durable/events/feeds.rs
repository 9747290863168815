//! The same feed as each kind of server.

use noex::prelude::*;
use noex::testing::{TestCluster, cluster};
use test_servers::lists::{millis, secs};
use tokio::time::sleep;

use super::source::{self, Reader};

macro_rules! feed {
    ($name:ident, $($arguments:tt)*) => {
        #[derive(Default, Serialize, Deserialize)]
        pub(super) struct $name {
            pub(super) position: u64,
            /// Only the waiting method changes it.
            pub(super) waits: u64,
            #[serde(skip)]
            reader: Reader,
            #[serde(skip)]
            waiting: Vec<ReplyTo<u64>>,
        }

        #[noex::server(vis = pub(super), $($arguments)*)]
        impl $name {
            fn init(_key: u8) -> Self {
                Self::default()
            }

            #[continue_]
            fn open(&mut self) {
                self.reader = Reader::after(self.position);
            }

            #[next(then = take)]
            async fn next_record(&mut self) -> u64 {
                self.waits += 1;
                self.reader.next().await
            }

            async fn take(&mut self, number: u64, cx: &mut Context<Self>) {
                if source::with(|source| source.has_echo) {
                    cx.this().nap().unwrap();
                }
                for _ in 0..source::with(|source| source.tasks) {
                    cx.spawn(async {});
                }
                assert_eq!(number, self.position + 1);
                self.position = number;
                assert_ne!(Some(number), source::with(|source| source.bad));
                source::with(|source| source.handled += 1);
                let time = source::with(|source| source.handler_time);
                if !time.is_zero() {
                    sleep(time).await;
                }
                for reply in self.waiting.drain(..) {
                    reply.send(number);
                }
            }

            #[call]
            fn position(&self) -> u64 {
                self.position
            }

            #[call]
            fn waits(&self) -> u64 {
                self.waits
            }

            #[call]
            fn next_number(&mut self, reply: ReplyTo<u64>) {
                self.waiting.push(reply);
            }

            #[cast]
            fn skip(&mut self) {
                self.position += 1;
                self.reader = Reader::after(self.position);
            }

            #[cast]
            async fn nap(&self) {
                sleep(millis(1)).await;
            }
        }
    };
}

feed!(
    Stored,
    entity,
    durable,
    protocol = "stored feed",
    idle_timeout = secs(60)
);
feed!(Movable, entity, movable, protocol = "movable feed");
feed!(
    Plain,
    entity,
    protocol = "plain feed",
    idle_timeout = secs(60)
);
feed!(StoredChild, durable, protocol = "stored child");
feed!(MovableChild, movable, protocol = "movable child");
feed!(PlainChild, protocol = "plain child");

const CHILD: Global<&str> = Global("feeds/feed");

/// The one feed of a test.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind {
    Stored,
    Movable,
    Plain,
    StoredChild,
    MovableChild,
    PlainChild,
}

/// Evaluates `$request` with the address of the feed.
macro_rules! with_feed {
    ($kind:expr, |$feed:ident| $request:expr) => {
        match $kind {
            Kind::Stored => with_feed!($feed = Stored::of(0), $request),
            Kind::Movable => with_feed!($feed = Movable::of(0), $request),
            Kind::Plain => with_feed!($feed = Plain::of(0), $request),
            Kind::StoredChild => with_feed!($feed = StoredChild::at(CHILD), $request),
            Kind::MovableChild => with_feed!($feed = MovableChild::at(CHILD), $request),
            Kind::PlainChild => with_feed!($feed = PlainChild::at(CHILD), $request),
        }
    };
    ($feed:ident = $address:expr, $request:expr) => {{
        let $feed = $address;
        $request
    }};
}

impl Kind {
    pub(super) const CHILDREN: [Self; 3] =
        [Self::StoredChild, Self::MovableChild, Self::PlainChild];
    pub(super) const WITH_STATE: [Self; 4] = [
        Self::Stored,
        Self::Movable,
        Self::StoredChild,
        Self::MovableChild,
    ];

    pub(super) async fn host(self, net: &TestCluster, node: &str) {
        let host_child = async |child| {
            let feeds = DistributedSupervisor::builder("feeds").child(child);
            drop(feeds.start().await.unwrap());
        };
        let host = async {
            match self {
                Self::Stored => drop(Stored::host(()).await.unwrap()),
                Self::Movable => drop(Movable::host(()).await.unwrap()),
                Self::Plain => drop(Plain::host(()).await.unwrap()),
                Self::StoredChild => {
                    host_child(ChildSpec::new("feed", || StoredChild::start(0))).await;
                }
                Self::MovableChild => {
                    host_child(ChildSpec::new("feed", || MovableChild::start(0))).await;
                }
                Self::PlainChild => {
                    host_child(ChildSpec::new("feed", || PlainChild::start(0))).await;
                }
            }
        };
        net.open_store(node).await.unwrap();
        net.run_on(node, host).await;
    }

    /// Returns a cluster in which the feed runs on "a", the only host. The source is empty.
    pub(super) async fn running(self) -> TestCluster {
        source::with(|source| *source = source::Source::default());
        let net = cluster(3).await;
        net.open_store("c").await.unwrap();
        self.host(&net, "a").await;
        sleep(secs(5)).await;
        assert_eq!(net.run_on("c", self.position()).await, Ok(0));
        net
    }

    pub(super) async fn position(self) -> Result<u64, CallError> {
        with_feed!(self, |feed| feed.position().await)
    }

    pub(super) async fn next_number(self) -> Result<u64, CallError> {
        with_feed!(self, |feed| feed.next_number().await)
    }

    pub(super) fn nap(self) {
        with_feed!(self, |feed| feed.nap().unwrap());
    }
}

/// Reads the entity from the store, which does not start it.
pub(super) async fn stored(net: &TestCluster) -> Stored {
    let read = async { noex::store::Store::current().unwrap().read(0_u8).await };
    net.run_on("c", read).await.unwrap().unwrap()
}
