//! A man in the middle changes, repeats and forges messages. Each attack is refused and logged
//! once, and the cluster recovers from it.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::time::Duration;

use noex::prelude::*;
use noex_testkit::{Fault, Side, TamperingProxy, eventually};
use rustix::process::Signal;
use snow::{Builder, HandshakeState};
use test_servers::probe::{Probe, ProbeCall, ProbeCast};

use crate::nodes::mesh::{Mesh, ask, ask_to_ask, known};
use crate::nodes::plan::{NodeProcess, Plan};
use crate::security::secrecy::through_a_proxy;
use crate::security::strangers::send;

/// Words of the log line about a message that was changed or forged.
const FORGED: &[&str] = &["WARN", "failed authentication"];
/// Words of the log line about a peer that answers a dial without knowing the secret.
const NO_NODE: &[&str] = &["WARN", "not a node of this cluster"];

/// The test's node and `b`, and `c`, which has reached `b` through a proxy.
struct Scene {
    mesh: Mesh<1>,
    proxy: TamperingProxy,
    c: NodeProcess,
}

impl Scene {
    async fn set() -> Self {
        let mesh = Mesh::start_with_log("info", ["b"]).await;
        let proxy = TamperingProxy::start(mesh.others[0].address());
        Self::set_with(mesh, proxy).await
    }

    async fn set_with(mesh: Mesh<1>, proxy: TamperingProxy) -> Self {
        let c = Plan::new("c").log("info").seed(&proxy.address).start();
        c.wait_up(&mesh.others[0].id);
        let scene = Self { mesh, proxy, c };
        scene.talks().await;
        scene
    }

    fn b(&self) -> &NodeProcess {
        &self.mesh.others[0]
    }

    /// Waits until `c` can call `b`, and `b` can call `c`.
    async fn talks(&self) {
        let _inside = self.mesh.enter();
        known(&self.mesh, "probe-c").await;
        for (asked, other) in [("probe-c", "probe-b"), ("probe-b", "probe-c")] {
            let what = format!("{asked} calls {other}");
            eventually(&what, async || ask_to_ask(asked, other).await.is_ok()).await;
        }
    }

    /// Lets `c` call `b`. The call may fail.
    async fn call(&self) -> Result<(), CallError> {
        let _inside = self.mesh.enter();
        ask_to_ask("probe-c", "probe-b").await.map(drop)
    }

    /// Waits until `node` has logged one line with these words, and the cluster works again. No
    /// node may have been reported down.
    async fn is_refused_once_and_survived(&self, node: &NodeProcess, words: &[&str]) {
        node.logged(words).await;
        self.talks().await;
        assert_eq!(node.logged_times(words), 1, "{:?}", node.log());
        let down = |line: &str| line.starts_with("down");
        assert!(self.b().prints_no_line(Duration::ZERO, down));
        assert!(self.c.prints_no_line(Duration::ZERO, down));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_flipped_bit_is_refused_once_and_survived() {
    let scene = Scene::set().await;
    scene.proxy.inject(Side::Client, Fault::Flip);
    let _lost = scene.call().await;
    scene.is_refused_once_and_survived(scene.b(), FORGED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_flipped_bit_ends_the_connection_and_the_message_is_dropped() {
    let (node, proxy, process) = through_a_proxy().await;
    let _inside = node.enter();
    let pid = known(&node, "probe-b").await;
    // The last connection that a session opens carries the messages.
    proxy.inject(Side::Client, Fault::Flip);
    Probe::cast(pid, ProbeCast::Note(1)).unwrap();
    let both_ended = async || proxy.ended() == 2;
    eventually("the session ends", both_ended).await;
    // The next session does not use the proxy: a member is dialled at its advertised address.
    eventually("there is another session", async || {
        Probe::call(pid, ProbeCall::Where).await.is_ok()
    })
    .await;
    let casts = Probe::call(pid, ProbeCall::Casts).await.unwrap();
    assert!(
        casts.is_empty(),
        "a changed message was accepted: {casts:?}"
    );
    Probe::cast(pid, ProbeCast::Note(2)).unwrap();
    let casts = Probe::call(pid, ProbeCall::Casts).await.unwrap();
    assert_eq!(casts, [2]);
    let lost = |line: &str| line.starts_with("down");
    assert!(process.prints_no_line(Duration::ZERO, lost));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_call_fails_at_once_if_its_handle_is_lost_between_two_other_nodes() {
    let scene = Scene::set().await;
    let _inside = scene.mesh.enter();
    // While `b` is suspended, no other signal can end the session before the handle is sent.
    scene.b().signal(Signal::STOP);
    scene.proxy.inject(Side::Client, Fault::Flip);
    let lent = Probe::call(Global("probe-c"), |it| {
        ProbeCall::LendTo("probe-b".into(), it)
    });
    let (lent, ()) = tokio::join!(biased; lent, async {
        ask("probe-c", ProbeCall::Where).await;
        scene.b().signal(Signal::CONT);
    });
    assert_eq!(lent, Err(CallError::NoConnection { sent: true }));
    scene.is_refused_once_and_survived(scene.b(), FORGED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_two_frames_that_were_swapped_are_refused_once_and_survived() {
    let scene = Scene::set().await;
    // The proxy holds the first frame back until a second one follows, from another process.
    let inside = scene.mesh.enter();
    let start = |reply| ProbeCall::Start("second".to_owned(), reply);
    ask("probe-c", start).await.unwrap();
    known(&scene.mesh, "second").await;
    scene.proxy.inject(Side::Client, Fault::Swap);
    let second = async {
        let is_held = async || scene.proxy.has_injected();
        eventually("the first one is held", is_held).await;
        ask_to_ask("second", "probe-b").await
    };
    let _lost = tokio::join!(scene.call(), second);
    drop(inside);
    scene.is_refused_once_and_survived(scene.b(), FORGED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_repeated_frame_is_refused_once_and_survived() {
    let scene = Scene::set().await;
    scene.proxy.inject(Side::Client, Fault::Repeat);
    let _lost = scene.call().await;
    scene.is_refused_once_and_survived(scene.b(), FORGED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_reflected_frame_is_refused_once_and_survived() {
    let scene = Scene::set().await;
    scene.proxy.inject(Side::Client, Fault::Reflect);
    let _lost = scene.call().await;
    scene.is_refused_once_and_survived(&scene.c, FORGED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_truncated_stream_is_a_lost_session_and_not_a_goodbye() {
    let scene = Scene::set().await;
    scene.proxy.inject(Side::Client, Fault::Truncate);
    let lost = scene.call().await;
    assert_eq!(lost, Err(CallError::NoConnection { sent: true }));
    let address = scene.c.id.to_string();
    scene.b().logged(&["without a goodbye", &address]).await;
    scene.talks().await;
    let down = |line: &str| line.starts_with("down");
    assert!(scene.b().prints_no_line(Duration::ZERO, down));
    assert_eq!(scene.b().logged_times(FORGED), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_handshake_that_was_edited_on_the_way_is_refused_once_and_survived() {
    // The client sends the first and the third message, the server sends the second one.
    for (from, number, refuser, words) in [
        (
            Side::Client,
            0,
            "c",
            &["WARN", "handshake rejected by the peer"][..],
        ),
        (Side::Server, 0, "c", NO_NODE),
        (Side::Client, 1, "b", &["WARN", "malformed or forged"]),
    ] {
        let mesh = Mesh::start_with_log("info", ["b"]).await;
        let proxy = TamperingProxy::start_with(mesh.others[0].address(), from, number, Fault::Flip);
        let scene = Scene::set_with(mesh, proxy).await;
        let (refuser, other) = match refuser {
            "b" => (scene.b(), &scene.c),
            _ => (&scene.c, scene.b()),
        };
        refuser.logged(words).await;
        assert_eq!(refuser.logged_times(words), 1, "{:?}", refuser.log());
        // Only one of the two nodes notices the change. To the other one it is a failed dial.
        let times = other.logged_times(&["WARN", "address="]);
        assert_eq!(times, 0, "{:?}", other.log());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_message_that_is_reflected_to_its_sender_is_refused() {
    let mesh = Mesh::start_with_log("info", ["b"]).await;
    let proxy =
        TamperingProxy::start_with(mesh.others[0].address(), Side::Client, 0, Fault::Reflect);
    let scene = Scene::set_with(mesh, proxy).await;
    scene.c.logged(NO_NODE).await;
    assert_eq!(scene.c.logged_times(NO_NODE), 1, "{:?}", scene.c.log());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(
    not(target_os = "linux"),
    ignore = "needs the loopback addresses of Linux"
)]
async fn contract_c11_a_replayed_session_gets_no_answer() {
    let Scene { mesh, proxy, mut c } = Scene::set().await;
    let b = &mesh.others[0];
    c.leave();
    assert_eq!(b.wait_down(&c.id), "graceful_shutdown");
    let recordings = proxy.bytes_from_clients();
    assert_eq!(recordings.len(), 2, "a session has two connections");
    for (number, recorded) in (1..).zip(&recordings) {
        let from = [127, 0, 2, number];
        assert_eq!(
            send(b.address(), from, recorded.as_slice().into()).await,
            b""
        );
        assert_eq!(
            send(b.address(), from, recorded.as_slice().into()).await,
            b""
        );
        let address = format!("127.0.2.{number}:");
        b.logged(&["WARN", "possible replay attack", &address])
            .await;
        assert_eq!(b.logged_times(&["WARN", &address]), 1, "{:?}", b.log());
    }
    let anything = |line: &str| line.starts_with("up");
    assert!(b.prints_no_line(Duration::ZERO, anything));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(
    not(target_os = "linux"),
    ignore = "needs the loopback addresses of Linux"
)]
async fn contract_c11_a_handshake_that_is_replayed_after_a_restart_is_refused() {
    let mut b = Plan::new("b").start();
    let proxy = TamperingProxy::start(b.address());
    let mut c = Plan::new("c").seed(&proxy.address).start();
    c.wait_up(&b.id);
    c.kill();
    b.kill();
    let later = Plan::new("b").port(b.id.port()).start();
    for (number, recorded) in (1..).zip(proxy.bytes_from_clients()) {
        // The node answers at most the first message of the handshake. If the connection is reset
        // before that, nothing arrives.
        let answer = send(later.address(), [127, 0, 3, number], recorded.into()).await;
        assert!(answer.len() < 1_100, "{} bytes", answer.len());
        let address = format!("127.0.3.{number}:");
        later
            .logged(&["WARN", "malformed or forged", &address])
            .await;
        assert_eq!(later.logged_times(&["WARN", &address]), 1);
    }
    let anything = |line: &str| line.starts_with("up");
    assert!(later.prints_no_line(Duration::ZERO, anything));
    let member = Plan::new("c").seed(&later.id).start();
    member.wait_up(&later.id);
}

/// Returns one side of a handshake with a wrong secret, in which everything else is correct.
fn guess(is_dialler: bool) -> HandshakeState {
    let prologue = [&b"NOEX\x01"[..], &4_u64.to_be_bytes(), b"noex"].concat();
    let params = "Noise_XXpsk0_25519_AESGCM_SHA256".parse().unwrap();
    let builder = Builder::new(params).psk(0, &[7; 32]).unwrap();
    let builder = builder.local_private_key(&[9; 32]).unwrap();
    let builder = builder.prologue(&prologue).unwrap();
    if is_dialler {
        builder.build_initiator().unwrap()
    } else {
        builder.build_responder().unwrap()
    }
}

fn framed(before: &[u8], state: &mut HandshakeState) -> (Vec<u8>, Vec<u8>) {
    let mut message = vec![0; 1_024];
    let size = state.write_message(&[], &mut message).unwrap();
    message.truncate(size);
    let length = u16::try_from(size).unwrap().to_be_bytes();
    ([before, &length, &message].concat(), message)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_c11_a_man_in_the_middle_without_the_secret_is_refused_by_both_sides() {
    let mesh = Mesh::start_with_log("info", ["b"]).await;
    let _inside = mesh.enter();
    let [b] = &mesh.others;
    let (first, message) = framed(b"NOEX\x01", &mut guess(true));
    let mut answering = guess(false);
    answering.read_message(&message, &mut [0; 64]).unwrap();
    let (second, _) = framed(b"", &mut answering);

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let middle = listener.local_addr().unwrap();
    // Answers each dial as if it knew the secret.
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map_while(Result::ok) {
            let mut heard = [0; 55];
            let _answered = stream.read_exact(&mut heard).and_then(|()| {
                stream.write_all(&second)?;
                stream.read_to_end(&mut Vec::new())
            });
        }
    });
    let c = Plan::new("c").log("info").seed(&middle).start();
    c.logged(NO_NODE).await;
    assert_eq!(c.logged_times(&["WARN", &middle.to_string()]), 1);

    // Dials the node as if it knew the secret.
    assert_eq!(send(b.address(), [127, 0, 4, 1], first.into()).await, b"");
    b.logged(&["WARN", "another secret", "127.0.4.1:"]).await;
    assert_eq!(b.logged_times(&["WARN", "127.0.4.1:"]), 1);

    let anything = |line: &str| line.starts_with("up");
    assert!(c.prints_no_line(Duration::ZERO, anything));
    let joined = format!("up {}", c.id);
    assert!(b.prints_no_line(Duration::ZERO, |line| line == joined));
    assert_eq!(ask("probe-b", ProbeCall::Where).await.0, b.id);
    assert_eq!(mesh.connected("probe-b").await, [mesh.id().clone()]);
}
