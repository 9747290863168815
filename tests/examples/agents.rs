//! The example `agents`.

use std::iter;
use std::net::TcpStream;

use rustix::process::Signal;
use serde_json::{Value, json};
use tungstenite::{Message, WebSocket};

use crate::support::{Example, cluster, node_command, poll};

#[test]
fn an_answer_continues_without_a_gap_while_all_nodes_are_replaced() {
    let mut nodes = cluster("agents", &["a"]);
    let mut client = Client::connect(&nodes[0]);
    let first = client.ask("count to 3");
    assert_eq!(first["answer"], "1 2 3 ");
    client.send(&json!({ "ask": "count to 2000" }));
    client.wait_for_token();

    for name in ["b", "c"] {
        let new = Example::serve(&mut node_command("agents", name, &nodes));
        client = Client::connect(&new);
        client.wait_for_token();
        let before = client.answer().len();
        nodes[0].signal(Signal::TERM);
        nodes[0].wait_for_success();
        nodes[0] = new;
        client.wait_for(|view| view["node"] == name);
        assert!(client.answer().len() >= before, "it has started over");
        client.wait_for_token();
        assert_eq!(client.view["turns"][0], first);
        let answer = client.answer();
        let whole: String = (1..=2_000).map(|n| format!("{n} ")).collect();
        assert!(whole.starts_with(answer), "{answer}");
    }
    client.send(&json!("cancel"));
    client.wait_for(|view| view["turns"][1]["end"] == "cancelled");
    assert_eq!(client.ask("count to 3"), first);
}

#[test]
fn a_client_continues_with_an_empty_session_after_a_crash() {
    let mut nodes = cluster("agents", &["a"]);
    let turn = Client::connect(&nodes[0]).ask("count to 1");
    nodes.push(Example::serve(&mut node_command("agents", "b", &nodes)));
    let mut client = Client::connect(&nodes[1]);
    client.wait_for(|view| *view == json!({ "node": "a", "turns": [turn] }));

    nodes[0].signal(Signal::KILL);
    client.wait_for(|view| *view == json!({ "node": "b", "turns": [] }));
    assert_eq!(client.ask("count to 1"), turn);
}

#[test]
fn a_session_survives_a_panic_of_the_model_and_a_long_prompt() {
    let nodes = cluster("agents", &["a"]);
    let mut client = Client::connect(&nodes[0]);
    assert_eq!(client.ask("panic")["end"], "failed");
    assert_eq!(client.ask("count to 1")["end"], "done");
    client.send(&json!({ "ask": "x".repeat(5_000) }));
    let mut messages = iter::from_fn(|| client.socket.read().ok());
    assert!(messages.all(|it| it.is_ping()), "the socket is closed");
    assert_eq!(Client::connect(&nodes[0]).turns().len(), 2);
}

/// Follows a session as the page does.
struct Client {
    socket: WebSocket<TcpStream>,
    view: Value,
}

impl Client {
    fn connect(node: &Example) -> Self {
        let handshake = tungstenite::client("ws://localhost/sessions/7", node.connect());
        let mut client = Self {
            socket: handshake.expect("it accepts").0,
            view: Value::Null,
        };
        client.wait_for(Value::is_object);
        client
    }

    /// Sends a prompt, and returns its turn when it has ended.
    fn ask(&mut self, prompt: &str) -> Value {
        let index = self.turns().len();
        self.send(&json!({ "ask": prompt }));
        self.wait_for(|view| view["turns"][index]["end"].is_string());
        self.turns()[index].clone()
    }

    fn send(&mut self, command: &Value) {
        let message = Message::text(command.to_string());
        self.socket.send(message).expect("it reads");
    }

    fn wait_for(&mut self, is_wanted: impl Fn(&Value) -> bool) {
        if !is_wanted(&self.view) {
            poll(|| {
                self.receive();
                is_wanted(&self.view).then_some(())
            });
        }
    }

    fn wait_for_token(&mut self) {
        poll(|| self.receive()["token"].is_string().then_some(()));
    }

    /// Applies the next event to the view, and returns it.
    fn receive(&mut self) -> Value {
        let mut messages = iter::repeat_with(|| self.socket.read().expect("an event arrives"));
        let message = messages.find(Message::is_text).expect("it repeats");
        let event: Value = serde_json::from_slice(&message.into_data()).expect("JSON");
        if let Some(token) = event["token"].as_str() {
            let answer = &mut self.turns().last_mut().expect("a turn")["answer"];
            *answer = json!(answer.as_str().expect("a text").to_owned() + token);
        } else if let Some(view) = event.get("view") {
            self.view = view.clone();
        }
        event
    }

    /// Returns the answer to the second prompt.
    fn answer(&self) -> &str {
        self.view["turns"][1]["answer"].as_str().expect("a text")
    }

    fn turns(&mut self) -> &mut Vec<Value> {
        self.view["turns"].as_array_mut().expect("a view has turns")
    }
}
