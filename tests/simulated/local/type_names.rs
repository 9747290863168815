//! The paths of the public types. As parameters of a program's servers and protocols, they are part
//! of wire IDs and metric labels, so they must stay as released. Add each new public type.

use std::any::type_name;
use std::future::Ready;

use noex::prelude::*;
use noex::{
    blocking, cluster, entity, gen_server, inspect, job, observe, process, registry, state_machine,
    store, supervisor, task, testing,
};

type Counter = Agent<u8>;

#[noex::protocol]
trait Sink {}

struct Cart;

#[noex::server(entity)]
impl Cart {
    fn init(_owner: u64) -> Self {
        Self
    }
}

struct Worker;

#[noex::server(blocking)]
impl Worker {
    fn init() -> Self {
        Self
    }
}

struct Door;

impl state_machine::GenStateMachine for Door {
    type Args = ();
    type State = ();
    type Call = ();
    type Cast = ();

    async fn init(
        (): (),
        _cx: &mut state_machine::StateContext<Self>,
    ) -> Result<(Self, ()), ExitReason> {
        Ok((Self, ()))
    }

    async fn handle_event(
        &mut self,
        (): &(),
        _event: state_machine::Event<Self>,
        _cx: &mut state_machine::StateContext<Self>,
    ) -> state_machine::Transition<Self> {
        unreachable!("it is never started")
    }
}

fn path<T: ?Sized>() -> &'static str {
    let name = type_name::<T>().trim_start_matches("dyn ");
    name.split('<').next().unwrap()
}

/// Asserts that each type has the given path in the crate `$home`.
macro_rules! assert_paths {
    ($home:literal: $($ty:ty => $released:literal,)*) => {
        $(assert_eq!(path::<$ty>(), concat!($home, "::", $released));)*
    };
}

#[test]
fn the_types_of_noex_keep_their_released_paths() {
    assert_paths! {
        "noex":
        ApplicationError => "application::ApplicationError",
        gen_server::LocalCall<()> => "local_call::LocalCall",
        gen_server::LocalReplyTo<()> => "local_reply_to::LocalReplyTo",
        Node => "node::Node",
        testing::Explore<'_> => "testing::explore::builder::Explore",
        testing::Fault => "testing::explore::fault::Fault",
        testing::Transaction => "testing::explore::mocks::Transaction",
        testing::Explored => "testing::explore::report::Explored",
        testing::TestCluster => "testing::test_cluster::TestCluster",
    }
}

#[test]
fn the_types_of_noex_cluster_keep_their_released_paths() {
    assert_paths! {
        "noex_cluster":
        cluster::BindError => "address::BindError",
        cluster::Cluster => "cluster::Cluster",
        cluster::Advertise => "config::advertise::Advertise",
        cluster::ConfigError => "config::error::ConfigError",
        cluster::Jitter => "config::preset::Jitter",
        cluster::Preset => "config::preset::Preset",
        cluster::Seed => "config::seed::Seed",
        cluster::SeedError => "config::seed::SeedError",
        cluster::BackoffSettings => "config::valid_config::BackoffSettings",
        cluster::ValidConfig => "config::valid_config::ValidConfig",
        cluster::Dns => "discovery::dns::Dns",
        cluster::StaticList => "discovery::static_list::StaticList",
        ClusterEvent => "event::ClusterEvent",
        Events => "event::Events",
        cluster::Missed => "event::Missed",
        cluster::Subscription => "event::Subscription",
        cluster::NodeInfo => "node_info::NodeInfo",
        cluster::NodeStatus => "node_info::NodeStatus",
        cluster::SessionStats => "node_info::SessionStats",
        cluster::Snapshot => "node_info::Snapshot",
        cluster::Stats => "node_info::Stats",
        Status => "proto::membership::status::Status",
        Secret => "secret::secret::Secret",
        cluster::SecretError => "secret::secret::SecretError",
    }
}

#[test]
fn the_types_of_noex_core_keep_their_released_paths() {
    assert_paths! {
        "noex_core":
        inspect::Awaited => "call::awaited::Awaited",
        gen_server::Deadlock => "call::deadlock::deadlocks::Deadlock",
        gen_server::DeadlockedProcess => "call::deadlock::deadlocks::DeadlockedProcess",
        gen_server::Deadlocks => "call::deadlock::deadlocks::Deadlocks",
        CallError => "call::error::CallError",
        ReplyTo<()> => "call::reply_to::ReplyTo",
        noex::Retry => "call::retry::Retry",
        gen_server::SkippedCalls => "call::skipped::SkippedCalls",
        gen_server::NodeLocal<()> => "codec::node_local::NodeLocal",
        noex::Bytes => "codec::shared_bytes::Bytes",
        observe::Event => "event::Event",
        observe::EventKind => "event::EventKind",
        ExitReason => "exit::ExitReason",
        process::Panic => "exit::Panic",
        NodeId => "id::node_id::NodeId",
        process::NodeIdError => "id::node_id::NodeIdError",
        process::Creation => "id::pid::Creation",
        process::MonitorRef => "id::pid::MonitorRef",
        Pid => "id::pid::Pid",
        process::TimerRef => "id::pid::TimerRef",
        inspect::MessageKind => "inspect::message_kind::MessageKind",
        inspect::MailboxInfo => "inspect::process_info::MailboxInfo",
        inspect::ProcessInfo => "inspect::process_info::ProcessInfo",
        inspect::ProcessState => "inspect::process_info::ProcessState",
        inspect::ProcessType => "inspect::process_info::ProcessType",
        inspect::Status => "inspect::process_info::Status",
        inspect::ProcessSummary => "inspect::summary::ProcessSummary",
        inspect::TracedMessage => "inspect::traced_message::TracedMessage",
        Down => "mailbox::incoming::Down",
        Exit => "mailbox::incoming::Exit",
        process::Incoming<()> => "mailbox::incoming::Incoming",
        Info => "mailbox::incoming::Info",
        process::Overflow => "mailbox::queue::Overflow",
        process::LocalNode => "node::local_node::LocalNode",
        process::NameError => "node::names::NameError",
        process::Ended => "node::observe::Ended",
        NodeDownReason => "node::peers::NodeDownReason",
        process::Peer => "node::peers::Peer",
        process::PeerEvent => "node::peers::PeerEvent",
        noex::SetDefaultError => "node::runtimes::SetDefaultError",
        process::EnterGuard => "process::entered::EnterGuard",
        process::Process<()> => "process::handle::Process",
        process::Receiver<()> => "process::receiver::Receiver",
        process::FindError => "process::spawn::FindError",
        process::SpawnOptions => "process::spawn::SpawnOptions",
        process::RouteError => "router::RouteError",
        noex::Share => "share::Share",
        noex::ShareError => "share::ShareError",
        observe::TraceContext => "trace::context::TraceContext",
        observe::TraceParent => "trace::parent::TraceParent",
        observe::TraceParentError => "trace::parent::TraceParentError",
    }
}

#[test]
fn the_types_of_noex_durable_keep_their_released_paths() {
    assert_paths! {
        "noex_durable":
        store::StateInfo => "backend::interface::StateInfo",
        job::StepId => "jobs::attempts::step_id::StepId",
        job::Failure => "jobs::functions::failure::Failure",
        job::JobError => "jobs::functions::failure::JobError",
        store::JobOutcome => "jobs::reports::summary::JobOutcome",
        store::StoreStats => "leases::connection::StoreStats",
        store::MessageSource => "messages::source::MessageSource",
        store::ServerId => "messages::source::ServerId",
        store::Store => "store::handle::Store",
        store::PreparedMessage => "store::outside::PreparedMessage",
        store::Backlog => "tools::backlog::Backlog",
        store::CheckReport => "tools::check::CheckReport",
        store::FailedState => "tools::check::FailedState",
        store::JobControl => "tools::job_control::JobControl",
        store::JobScope => "tools::job_control::JobScope",
        store::JobSetting => "tools::job_control::JobSetting",
        store::JobInfo => "tools::job_info::JobInfo",
        store::JobSpan => "tools::job_summary::JobSpan",
        store::JobSummary => "tools::job_summary::JobSummary",
        store::MessageFilter => "tools::message_filter::MessageFilter",
        store::ParkedMessage => "tools::parked::ParkedMessage",
        store::RefreshReport => "tools::refresh::RefreshReport",
        store::Repair => "tools::repair::Repair",
        store::MessageStatus => "tools::waiting::MessageStatus",
        store::WaitingMessage => "tools::waiting::WaitingMessage",
    }
}

#[test]
fn the_types_of_noex_gen_server_keep_their_released_paths() {
    assert_paths! {
        "noex_gen_server":
        gen_server::AdaptedCall<'_, (), ()> => "adapted::call::AdaptedCall",
        gen_server::AdaptedCaller<(), ()> => "adapted::call::AdaptedCaller",
        gen_server::Adapted<()> => "adapted::cast::Adapted",
        gen_server::AdaptedCastWait<'_, ()> => "adapted::cast::AdaptedCastWait",
        Agent<()> => "agent::Agent",
        gen_server::AgentCall<(), (), Pid> => "agent::AgentCall",
        gen_server::At<Counter, Pid> => "at::At",
        blocking::OnThread<Worker> => "blocking::server::OnThread",
        gen_server::Call<Counter, (), Pid, ()> => "calls::call::Call",
        gen_server::CallMany<Counter, (), Vec<Pid>, ()> => "calls::call_many::CallMany",
        gen_server::CallManyOutcome<Pid, ()> => "calls::call_many::CallManyOutcome",
        gen_server::CallIfExists<Counter, (), Pid, ()> =>
            "calls::enveloped::call_if_exists::CallIfExists",
        gen_server::CallOnce<Counter, (), Pid, ()> => "calls::enveloped::call_once::CallOnce",
        gen_server::Until<'_, Counter, (), Pid> => "calls::enveloped::until::Until",
        gen_server::QueuedCall<()> => "calls::queued_call::QueuedCall",
        gen_server::CastWait<Counter, Pid> => "casts::cast_wait::CastWait",
        gen_server::Connect<()> => "connections::client::connect::Connect",
        noex::Connection<()> => "connections::client::connection::Connection",
        noex::ConnectionEnd => "connections::client::end::ConnectionEnd",
        Context<Counter> => "context::server_context::Context",
        gen_server::Address<Counter> => "dest::Address",
        dyn gen_server::Dest<Counter> => "dest::Dest",
        gen_server::Detailed<()> => "detailed::call::Detailed",
        noex::CallFailure => "detailed::call_failure::CallFailure",
        Alarm => "durable::context::Alarm",
        store::Delivery<'_, Counter> => "durable::delivery::Delivery",
        store::Due => "durable::delivery::Due",
        job::Every => "durable::every::schedule::Every",
        job::EveryError => "durable::every::schedule::EveryError",
        job::JobId => "durable::job_id::JobId",
        store::Follow<Counter> => "durable::log::follow::Follow",
        store::Log<Counter> => "durable::log::reader::Log",
        store::LogError => "durable::log::reader::LogError",
        store::StoreError => "durable::store_error::StoreError",
        noex::CastError<()> => "error::CastError",
        StartError => "error::StartError",
        gen_server::Inspect<'_, Counter> => "inspect::Inspect",
        gen_server::Start<Counter> => "lifecycle::start::Start",
        gen_server::Stop<Counter, Pid> => "lifecycle::stop::Stop",
        gen_server::OwnEvents<Counter> => "own_events::OwnEvents",
        gen_server::ProtocolCall<'_, dyn Sink, (), ()> => "protocols::call::ProtocolCall",
        gen_server::ProtocolCastWait<'_, dyn Sink> => "protocols::cast_wait::ProtocolCastWait",
        gen_server::Accepted<Counter> => "protocols::protocol::Accepted",
        gen_server::ProtocolRef<dyn Sink> => "protocols::protocol_ref::ProtocolRef",
        Flow => "server::Flow",
        ServerRef<Counter> => "server_ref::ServerRef",
        state_machine::Event<Door> => "state_machine::event::Event",
        state_machine::StateMachine<Door> => "state_machine::server::StateMachine",
        state_machine::Transition<Door> => "state_machine::transition::Transition",
        gen_server::StopOnDrop<Counter> => "stop_on_drop::StopOnDrop",
        task::TaskStream<(), (), Ready<()>> => "task::stream::TaskStream",
        Task => "task::task_ref::Task",
        task::TaskRef<()> => "task::task_ref::TaskRef",
        gen_server::Migration<Counter> => "versions::migration::Migration",
        gen_server::StateCodec<Counter> => "versions::state_codec::StateCodec",
    }
}

#[test]
fn the_types_of_noex_observe_keep_their_released_paths() {
    assert_paths! {
        "noex_observe":
        observe::Token => "dashboard::api::access::Token",
        observe::TokenError => "dashboard::api::access::TokenError",
        observe::AddressError => "http::AddressError",
        observe::NodeView => "observer::NodeView",
        observe::Observer => "observer::Observer",
        observe::Page<()> => "processes::Page",
        observe::ProcessDetail => "processes::ProcessDetail",
        observe::ProcessRow => "processes::ProcessRow",
        observe::SortBy => "processes::SortBy",
        observe::Session => "state::Session",
        observe::TreeRow => "supervisors::TreeRow",
    }
}

#[test]
fn the_types_of_noex_placement_keep_their_released_paths() {
    assert_paths! {
        "noex_placement":
        supervisor::DistributedSupervisorBuilder =>
            "children::builder::DistributedSupervisorBuilder",
        DynamicChildren<()> => "dynamic::client::DynamicChildren",
        supervisor::DynamicChildInfo => "dynamic::info::DynamicChildInfo",
        supervisor::DynamicChildState => "dynamic::info::DynamicChildState",
        job::Draft => "entity::api::draft::Draft",
        job::Piece => "entity::api::draft::Piece",
        EntityRef<Cart> => "entity::api::entity_ref::EntityRef",
        entity::Host<Cart> => "entity::api::host::Host",
        job::Job<Cart> => "entity::api::job::Job",
        supervisor::DistributedChildInfo => "host::client::DistributedChildInfo",
        <DistributedSupervisor as GenServer>::Call =>
            "host::client::DistributedSupervisorCall",
        DistributedSupervisor => "host::server::DistributedSupervisor",
        <DistributedSupervisor as GenServer>::Args =>
            "host::server::DistributedSupervisorArgs",
        noex::MemoryLimit => "memory::limit::MemoryLimit",
        noex::MemoryLimitError => "memory::limit::MemoryLimitError",
    }
}

#[test]
fn the_types_of_noex_registry_keep_their_released_paths() {
    assert_paths! {
        "noex_registry":
        Global<String> => "global::Global",
        Group<String> => "group::Group",
        registry::PresenceError => "presence::error::PresenceError",
        registry::Presence<()> => "presence::member::Presence",
        registry::PresenceWatcher<()> => "presence::watcher::PresenceWatcher",
        GroupEvent => "proto::group_event::GroupEvent",
        registry::Stats => "published::Stats",
        registry::Listener<()> => "publishing::listener::Listener",
        registry::Missed => "publishing::listener::Missed",
        registry::PublishingStats => "publishing::stats::PublishingStats",
        registry::Registry => "registry::Registry",
    }
}

#[test]
fn the_types_of_noex_supervisor_keep_their_released_paths() {
    assert_paths! {
        "noex_supervisor":
        supervisor::ApplicationServer => "application::server::ApplicationServer",
        supervisor::AutoShutdown => "policy::AutoShutdown",
        Restart => "policy::Restart",
        supervisor::RestartDelay => "policy::RestartDelay",
        Shutdown => "policy::Shutdown",
        Strategy => "policy::Strategy",
        supervisor::Spawner => "spawner::server::Spawner",
        supervisor::ChildKind => "supervisor::child_spec::ChildKind",
        ChildSpec => "supervisor::child_spec::ChildSpec",
        supervisor::ChildCounts => "supervisor::children::ChildCounts",
        supervisor::ChildInfo => "supervisor::children::ChildInfo",
        supervisor::ChildState => "supervisor::children::ChildState",
        DynamicSupervisor => "supervisor::dynamic::DynamicSupervisor",
        <DynamicSupervisor as GenServer>::Args => "supervisor::dynamic::DynamicSupervisorArgs",
        supervisor::DynamicSupervisorBuilder => "supervisor::dynamic::DynamicSupervisorBuilder",
        <DynamicSupervisor as GenServer>::Call => "supervisor::dynamic::DynamicSupervisorCall",
        supervisor::DeleteChildError => "supervisor::error::DeleteChildError",
        supervisor::RestartChildError => "supervisor::error::RestartChildError",
        supervisor::StartChildError => "supervisor::error::StartChildError",
        supervisor::TerminateChildError => "supervisor::error::TerminateChildError",
        supervisor::NextFree => "supervisor::next_free::NextFree",
        supervisor::Partition => "supervisor::partition::Partition",
        supervisor::PartitionSupervisor => "supervisor::partition::PartitionSupervisor",
        Supervisor => "supervisor::server::Supervisor",
        <Supervisor as GenServer>::Args => "supervisor::server::SupervisorArgs",
        supervisor::SupervisorBuilder => "supervisor::server::SupervisorBuilder",
        <Supervisor as GenServer>::Call => "supervisor::server::SupervisorCall",
        supervisor::SpawnTask<'_, ()> => "supervisor::task_supervisor::SpawnTask",
        TaskSupervisor => "supervisor::task_supervisor::TaskSupervisor",
    }
}
