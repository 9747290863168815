//! A node of a cluster under load. It hosts servers of every kind, calls all of them without
//! retries, and prints each outcome as a line of JSON.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::join_all;
use noex::prelude::*;
use serde_json::json;
use tokio::time::timeout;

use super::exactly_once;
use super::value::Value;

/// The number of keys of each entity type, and the number of distributed children.
const ITEMS: u32 = 12;

/// The pause between two calls to one server.
const PAUSE: Duration = Duration::from_millis(100);

/// Identifies this run of a node. The three nodes take the numbers in turn.
pub(crate) static RUN: LazyLock<u32> = LazyLock::new(|| {
    let run = std::env::var("RELEASE_RUN").expect("the test sets it");
    run.parse().expect("it is a number")
});

/// The state of each server: the number of calls from each run, and the last value.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    counts: BTreeMap<u32, u64>,
    value: Option<Value>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Answer {
    pub(crate) by: u32,
    pub(crate) counts: BTreeMap<u32, u64>,
    previous: Option<Value>,
}

impl Tally {
    pub(crate) fn add(&mut self, run: u32, value: Value) -> Answer {
        *self.counts.entry(run).or_default() += 1;
        let answer = self.answer();
        self.value = Some(value);
        answer
    }

    pub(crate) fn answer(&self) -> Answer {
        Answer {
            by: *RUN,
            counts: self.counts.clone(),
            previous: self.value.clone(),
        }
    }
}

#[noex::protocol(name = "counting")]
trait Counting {
    #[call]
    fn add(&mut self, run: u32, value: Value) -> Answer;
}

macro_rules! servers {
    ($($server:ident($($key:ident: $type:ty)?): $($argument:meta),*;)*) => {$(
        #[derive(Serialize, Deserialize)]
        struct $server(Tally);

        #[noex::server($($argument),*)]
        impl $server {
            fn init($($key: $type)?) -> Self {
                Self(Tally::default())
            }

            #[call]
            fn add(&mut self, run: u32, value: Value) -> Answer {
                self.0.add(run, value)
            }
        }
    )*};
}

servers! {
    Movable(_key: u32): entity, movable, protocol = "movable";
    Durable(_key: (String, u32)): entity, durable, protocol = "durable";
    Child(): movable, protocol = "child";
    Named(): durable, protocol = "named";
    Member(): implements(Counting), protocol = "member";
}

pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    Movable::host(()).min_hosts(3).await?;
    Durable::host(()).min_hosts(3).await?;
    exactly_once::host().await?;
    let child = |number: u32| ChildSpec::new(number.to_string(), || Child::start(()));
    let children = DistributedSupervisor::builder("children").children((0..ITEMS).map(child));
    children.min_hosts(3).start().await?;
    // Only one node stands by, because two nodes of 0.1.0 can take the name at once. The calls to the
    // loser then fail.
    if *RUN % 3 != 2 {
        let named = ChildSpec::new("named", || Named::start(()).name(Global("named")));
        Supervisor::builder().child(named).start().await?;
    }
    let member = Member::start(()).name(Group("members")).await?;
    let mut news = Group("news").listen::<(u32, Value)>().await?;

    let name = |number: u32| Global(format!("children/{number}"));
    for number in 0..ITEMS {
        name(number).wait_for_holder().await?;
    }
    Global("named").wait_for_holder().await?;

    let items = (0..ITEMS).map(async |number| {
        let movable = Movable::of(number);
        let durable = Durable::of((String::from("key"), number));
        let child = Child::at(name(number));
        while pause().await {
            report("movable", number, movable.add(*RUN, value()).await);
            report("durable", number, durable.add(*RUN, value()).await);
            report("child", number, child.add(*RUN, value()).await);
        }
    });
    let others = async {
        while pause().await {
            let named = Named::at(Global("named"));
            report("named", 0, named.add(*RUN, value()).await);
            let call = async |member| CountingRef::from_pid(member).add(*RUN, value()).await;
            for answer in join_all(Group("members").members().into_iter().map(call)).await {
                report(
                    "member",
                    answer.as_ref().map_or(0, |answer| answer.by),
                    answer,
                );
            }
            Group("news").publish(&(*RUN, value()));
        }
        // A caller that has just looked up this member can still reach it after this.
        Group("members").leave(&member);
    };
    let listen = async {
        while let Some(item) = news.recv().await {
            // A node that is killed causes `Missed`.
            let Ok((by, received)) = item else { continue };
            assert_eq!(received, value());
            println!("{}", json!({ "kind": "news", "item": by, "by": by }));
        }
    };
    tokio::select! {
        _ended = async { tokio::join!(join_all(items), exactly_once::call(), others) } => Ok(()),
        () = listen => Err("the subscription has ended".into()),
    }
}

pub(crate) fn value() -> Value {
    Value::new("load")
}

/// Returns `false` if the node is stopping.
pub(crate) async fn pause() -> bool {
    timeout(PAUSE, shutdown_signal()).await.is_err()
}

pub(crate) fn report(kind: &str, item: u32, outcome: Result<Answer, CallError>) {
    let line = match outcome {
        Ok(answer) => {
            assert!(answer.previous.is_none_or(|previous| previous == value()));
            json!({ "kind": kind, "item": item, "by": answer.by, "counts": answer.counts })
        }
        Err(error) => json!({ "kind": kind, "item": item, "error": error.to_string() }),
    };
    println!("{line}");
}
