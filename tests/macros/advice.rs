//! Programs that follow the advice of the compiler errors.

use std::borrow::Cow;
use std::error::Error;
use std::sync::mpsc::{Receiver, channel};

use noex::gen_server::NodeLocal;
use noex::prelude::*;

use crate::pair::alone;

/// An error without serde, like `anyhow::Error`.
type AnyError = Box<dyn Error + Send + Sync>;

mod mail {
    /// A type of the user that the macro would take for a reply handle.
    #[derive(serde::Serialize, serde::Deserialize)]
    pub(super) struct ReplyTo<T>(pub(super) T);
}

use mail::ReplyTo as Sender;

struct Parser(String);

#[noex::server]
impl Parser {
    fn init(text: String) -> Self {
        Self(text)
    }

    #[call]
    fn number(&self) -> Result<u64, String> {
        self.parse().map_err(|error| error.to_string())
    }

    #[call]
    fn number_here(&self) -> NodeLocal<Result<u64, AnyError>> {
        NodeLocal(self.parse())
    }

    #[call]
    fn subscribe(&self) -> NodeLocal<Receiver<u64>> {
        NodeLocal(channel_with(7))
    }

    #[call]
    #[expect(clippy::needless_lifetimes, reason = "a handler may declare one")]
    fn replace<'a>(&'a mut self, text: Cow<'static, str>) -> Cow<'static, str> {
        std::mem::replace(&mut self.0, text.into_owned()).into()
    }

    #[call]
    fn greet(&self, sender: Sender<String>) -> String {
        sender.0
    }
}

/// A second block is a plain one, whose methods the handlers call.
impl Parser {
    fn parse(&self) -> Result<u64, AnyError> {
        Ok(self.0.parse()?)
    }
}

struct LocalParser;

#[noex::server(local)]
impl LocalParser {
    fn init() -> Self {
        Self
    }

    #[call]
    fn parse(&self, text: String) -> Result<u64, AnyError> {
        Ok(text.parse()?)
    }

    #[call]
    fn subscribe(&self) -> Receiver<u64> {
        channel_with(8)
    }

    #[call]
    fn subscribe_later(&self, reply: ReplyTo<NodeLocal<Receiver<u64>>>) {
        reply.send(NodeLocal(channel_with(9)));
    }
}

fn channel_with(number: u64) -> Receiver<u64> {
    let (tx, rx) = channel();
    tx.send(number).expect("the receiver exists");
    rx
}

#[tokio::test]
async fn a_reply_without_serde_is_sent_as_a_string_or_in_node_local() -> Result<(), AnyError> {
    let node = alone().await;
    let _inside = node.enter();
    let parser = Parser::start("x".into()).await?;
    let error = "invalid digit found in string";
    assert_eq!(parser.number().await?, Err(error.into()));
    let here = parser.number_here().await?.0;
    assert_eq!(here.map_err(|it| it.to_string()), Err(error.into()));
    assert_eq!(parser.subscribe().await?.try_recv(), Ok(7));
    node.stop().await;
    Ok(())
}

#[tokio::test]
async fn a_local_server_replies_with_any_value_that_is_send() -> Result<(), AnyError> {
    let node = alone().await;
    let _inside = node.enter();
    let parser = LocalParser::start(()).await?;
    assert_eq!(parser.parse("42".into()).await??, 42);
    assert_eq!(parser.subscribe().await?.try_recv(), Ok(8));
    assert_eq!(parser.subscribe_later().await?.try_recv(), Ok(9));
    node.stop().await;
    Ok(())
}

#[tokio::test]
async fn static_lifetimes_and_renamed_types_are_accepted() -> Result<(), AnyError> {
    let node = alone().await;
    let _inside = node.enter();
    let parser = Parser::start("x".into()).await?;
    assert_eq!(parser.replace("y".into()).await?, "x");
    assert_eq!(parser.greet(Sender("ann".into())).await?, "ann");
    node.stop().await;
    Ok(())
}
