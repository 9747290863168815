//! `on_host`: runs a piece of the scenario on a node that gets the faults.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use noex_core::task;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::blind::Used;
use super::director::Director;
use super::mocks::crashes_before;
use super::servers::disturb_hosts;
use super::state::{Actor, State, current_node};
use super::story::Who;

/// How often a request looks for a host while none is ready.
const RETRY_TIME: Duration = Duration::from_millis(100);

/// Runs `work` on a host (a node that runs your servers), the way your HTTP server would run a
/// handler. In failure timelines, the work is labeled with `name`.
///
/// <span class="stab portability">Requires the `testing` feature</span>
///
/// The scenario in [`explore`](super::explore) runs on a node that never fails. A host, in
/// contrast, can crash between any two calls that `work` makes, or before the result is returned.
/// During a simulated deployment, `work` has 5 s to finish, as it would in a graceful shutdown.
///
/// Hosts are chosen in round-robin order. If the test uses [`previous`](super::Explore::previous),
/// only hosts that run the new version are chosen. Using this function in a scenario enables fault
/// injection for [all servers](super::Explore::faults). Outside of a scenario, this function just
/// awaits `work`.
///
/// If no host is ready, this function waits for one. [`quiet`](super::quiet) does not return until
/// `work` has finished.
///
/// # Errors
/// Returns an error of kind `ConnectionReset` if the host stopped or crashed, or if `work` raised
/// a panic that the test expects. In that case, `work` may have run partially, completely or
/// not at all.
///
/// # Cancel safety
/// Dropping the future cancels `work`, as if a client had closed its connection.
///
/// # Examples
/// ```
/// # async fn checkout(_order: u64) {}
/// # async fn scenario() {
/// // Like a real client, retry a request that gets no response.
/// while noex::testing::on_host("checkout", checkout(7)).await.is_err() {}
/// # }
/// ```
pub async fn on_host<T>(name: &str, work: impl Future<Output = T> + Send + 'static) -> io::Result<T>
where
    T: Send + 'static,
{
    let Some(director) = Director::current().filter(|director| director.state().has_begun()) else {
        return Ok(work.await);
    };
    director.during_run(|state| {
        state.sight.handle_use(Used::OnHost);
        state.sight.handle_sent(name);
        if state.admit(&state.actor().who, name) {
            disturb_hosts(state);
        }
    });
    director.kill_struck_servers();
    let number = director.act(|state| {
        state
            .activity
            .begin_request(state.actor().who.does(name), state.now())
    });
    let _open = OpenRequest(Arc::clone(&director), number);
    let (host, mut is_open) = loop {
        if let Some(chosen) = director.act(|state| state.hosts.choose()) {
            break chosen;
        }
        sleep(RETRY_TIME).await;
    };

    let name = name.to_owned();
    let (mut tx, rx) = oneshot::channel();
    // The task ends with its caller or its host.
    drop(task::spawn(&host, async move {
        director.during_run(|state| begin(state, &name));
        let value = tokio::select! {
            biased;
            _host_has_ended = is_open.changed() => return,
            () = tx.closed() => return,
            value = work => value,
        };
        if director.during_run(|state| crashes_before(state, "its response")) {
            return pending().await;
        }
        director.during_run(|state| state.note(&state.actor().who, "responds", "responds".into()));
        let _caller_is_gone = tx.send(value);
    }));
    rx.await
        .map_err(|_dropped| io::Error::new(io::ErrorKind::ConnectionReset, "no response"))
}

/// Lets `quiet` wait for the request with this number, until it is dropped.
struct OpenRequest(Arc<Director>, usize);

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let Self(director, number) = self;
        director.during_run(|state| state.activity.end_request(*number, state.now()));
    }
}

fn begin(state: &mut State, name: &str) {
    let who = Who::new(name, current_node());
    let mut actor = Actor::new(state.story.number(who, tokio::task::id().to_string()));
    actor.line = state.note(&actor.who, name, "begins".into());
    state.set_actor(actor);
}
