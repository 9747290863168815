//! The names of `7b40d6f` still work, and don't conflict with the names that programs use today.

#![expect(deprecated, reason = "these tests use the old names")]

use std::any::type_name;
use std::time::Duration;

use noex::prelude::*;
use noex::{
    Answers, Dest, Incoming, Local, Name, NodeError, Refused, Registry, SpawnOptions, Stuck,
    Whereis, multi_call,
};

use crate::pair::alone;

/// Checks that each name in `$old` is the same item as in `$new`. If it were another one, the two
/// glob imports would make it ambiguous.
macro_rules! same_items {
    ($($module:ident: $old:path => $new:path { $($name:ident)* })*) => {$(
        #[expect(unused_imports, reason = "it is enough that the names resolve")]
        mod $module {
            use $old as old;
            use $new as new;

            mod in_old {
                use super::old::{$($name),*};
            }

            mod in_both {
                pub(super) use super::new::*;
                pub(super) use super::old::*;
            }

            use in_both::{$($name),*};
        }
    )*};
}

same_items! {
    cluster: noex => noex::cluster {
        Advertise BindError Cluster ClusterEvent ConfigError Discovery DiscoveryError Dns Events
        Jitter Missed NodeInfo NodeStatus Preset Secret SecretError Snapshot StaticList Status
    }
    gen_server: noex => noex::gen_server {
        Accepted Accepts Address At Call CallMany CastWait Deadlock Deadlocks Inspect LocalCall
        Protocol ProtocolCall ProtocolRef SkippedCalls Start Stop
    }
    process: noex => noex::process {
        Creation Down Exit Incoming LocalNode MonitorRef NameError NodeDownReason NodeId NodeIdError
        Overflow Panic Peer PeerEvent Process Receiver SpawnOptions TimerRef current_pid
    }
    registry: noex => noex::registry { GroupEvent Registry }
    supervisor: noex => noex::supervisor {
        Application ApplicationError ApplicationServer AutoShutdown ChildInfo ChildState
        DistributedSupervisorClient DynamicSupervisorClient PartitionSupervisor RestartDelay
        Shutdown Strategy SupervisorClient register_server
    }
    prelude: noex => noex::prelude {
        Application ApplicationError ClusterEvent DistributedSupervisorClient Down
        DynamicSupervisorClient Events Exit GroupEvent NodeDownReason NodeId Secret Shutdown Status
        Strategy SupervisorClient
    }
    distributed: noex::distributed => noex_placement {
        DistributedSupervisor DistributedSupervisorArgs DistributedSupervisorBuilder
        DistributedSupervisorCall DistributedSupervisorClient
    }
    in_supervisor: noex::supervisor => noex_supervisor::supervisor {
        DynamicSupervisorArgs DynamicSupervisorCall SpawnTask SupervisorArgs SupervisorCall
    }
}

/// Replies with its number after this many seconds.
struct Sleeper(u64);

#[noex::server]
impl Sleeper {
    fn init(seconds: u64) -> Self {
        Self(seconds)
    }

    #[call]
    async fn get(&self) -> u64 {
        tokio::time::sleep(Duration::from_secs(self.0)).await;
        self.0
    }

    #[cast]
    fn set(&mut self, seconds: Local<u64>) {
        let Local(seconds) = seconds;
        self.0 = seconds;
    }
}

#[test]
fn renamed_types_are_the_types_that_replaced_them() {
    use noex::gen_server::{CallManyOutcome, DeadlockedProcess, NodeLocal};

    let names = [
        [type_name::<Local<u8>>(), type_name::<NodeLocal<u8>>()],
        [type_name::<Stuck>(), type_name::<DeadlockedProcess>()],
        [
            type_name::<Answers<u8>>(),
            type_name::<CallManyOutcome<Pid, u8>>(),
        ],
        [
            type_name::<NodeError>(),
            type_name::<noex::cluster::BindError>(),
        ],
        [
            type_name::<noex::inspect::Nature>(),
            type_name::<noex::inspect::ProcessType>(),
        ],
        [
            type_name::<noex::distributed::RemoteChildInfo>(),
            type_name::<noex::supervisor::DistributedChildInfo>(),
        ],
    ];
    for [old, new] in names {
        assert_eq!(old, new);
    }
}

#[tokio::test]
async fn the_old_traits_work_as_bounds() {
    async fn start_and_get(name: impl Name + Whereis + Dest<Sleeper> + Copy, node: &Node) -> u64 {
        let server = Sleeper::start(0).name(name).await.unwrap();
        assert_eq!(name.whereis(node.local()), Some(server.pid()));
        Sleeper::call(name, SleeperCall::Get).await.unwrap()
    }

    let node = alone().await;
    assert_eq!(start_and_get("local", &node).await, 0);
    assert_eq!(start_and_get(Global("global"), &node).await, 0);
    let holder = Registry::current().unwrap().whereis("global");
    assert!(holder.is_some() && holder == node.registry().whereis("global"));
    assert!(node.local().bound_to().is_empty());
}

#[tokio::test(start_paused = true)]
async fn multi_call_returns_replies_and_failures_in_the_order_of_the_addresses() {
    let _node = Node::start_local().await;
    let mut pids = Vec::new();
    for seconds in [2, 9, 1, 2] {
        pids.push(Sleeper::start(seconds).await.unwrap().pid());
    }
    // The calls are concurrent: one after the other, they would take longer.
    let began = tokio::time::Instant::now();
    let timeout = Duration::from_secs(3);
    let results = multi_call::<Sleeper, _, _, _>(pids.clone(), SleeperCall::Get, timeout).await;
    assert!(began.elapsed() < 2 * timeout);
    let expected = [Ok(2), Err(CallError::Timeout), Ok(1), Ok(2)];
    assert_eq!(results, Vec::from_iter(pids.into_iter().zip(expected)));
}

#[tokio::test(start_paused = true)]
async fn calls_and_casts_to_pids_have_results_with_the_old_names() {
    let _node = Node::start_local().await;
    let live = Sleeper::start(0).await.unwrap().pid();
    let dead = Sleeper::start(0).await.unwrap();
    dead.stop().await.unwrap();
    let set = || SleeperCast::Set { seconds: Local(1) };
    let refused: Vec<Refused<SleeperCast>> = Sleeper::cast_many([live, dead.pid()], set);
    assert!(matches!(refused[..], [(pid, _)] if pid == dead.pid()));
    let answers: Answers<u64> = Sleeper::call_many([live], SleeperCall::Get).await;
    assert_eq!(answers.replies, [(live, 1)]);
}

#[tokio::test]
async fn mailboxes_can_be_unbounded_and_read_with_the_old_methods() {
    let node = Node::start_local().await;
    let server = Sleeper::start(0).mailbox_unbounded().await.unwrap();
    let options = SpawnOptions::default().unbounded();
    let process = node
        .local()
        .spawn_started::<u8, _, _, _>(options, |mut mailbox| async {
            Ok(async move {
                let two = mailbox
                    .next_where(|it| matches!(it, Incoming::Message(2)))
                    .await;
                match (two, mailbox.next().await) {
                    (Incoming::Message(2), Incoming::Message(1)) => ExitReason::Normal,
                    _ => ExitReason::error("other messages"),
                }
            })
        });
    for pid in [server.pid(), process.pid()] {
        assert_eq!(
            node.local().process_info(pid).unwrap().mailbox.capacity,
            None
        );
    }
    for message in [1, 2] {
        process.mailbox().push(message).unwrap();
    }
    assert_eq!(process.ended().await, ExitReason::Normal);
}

#[tokio::test(start_paused = true)]
async fn until_stopped_waits_while_there_is_no_signal() {
    let stopped = tokio::time::timeout(Duration::from_secs(60), noex::until_stopped());
    assert!(stopped.await.is_err());
}

/// A program that imports the whole root, and has calls that are named like the methods of `Dest`,
/// `Name` and `Whereis`.
mod glob {
    use noex::*;

    struct Shop;

    #[server]
    impl Shop {
        fn init() -> Self {
            Self
        }

        #[call]
        fn order(&self) -> u8 {
            1
        }

        #[call]
        fn resolve(&self) -> u8 {
            2
        }

        #[call]
        fn register(&self) -> u8 {
            3
        }

        #[call]
        fn whereis(&self) -> u8 {
            4
        }
    }

    #[tokio::test]
    async fn the_old_traits_do_not_make_calls_ambiguous() {
        let _node = Node::start_local().await;
        let name = Global("shop");
        let shop = Shop::start(()).name(name).await.unwrap();
        let replies = tokio::try_join!(
            shop.order(),
            shop.resolve(),
            name.register(),
            name.whereis()
        );
        assert_eq!(replies, Ok((1, 2, 3, 4)));
    }
}
