//! Types of the user that have the names of types of noex, and noex under another name.

use noex::prelude::*;

use crate::pair::{alone, pair};

/// A facade that re-exports noex.
mod facade {
    pub(crate) use noex as actors;
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flow(u8);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Context(u8);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct ReplyTo(u8);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Result(u8);

struct Info(u8);

#[noex::protocol(crate = "facade::actors")]
trait Pipeline {
    #[call]
    fn flow(&self) -> Flow;

    #[call]
    fn numbered(&self) -> (u8, Flow);
}

struct SearchResult(u8);

#[noex::server(crate = facade::actors, implements(Pipeline))]
impl SearchResult {
    #[expect(clippy::use_self, reason = "the name ends like that of a `Result`")]
    fn init() -> SearchResult {
        Self(0)
    }

    #[call]
    fn flow(&self) -> Flow {
        Flow(self.0)
    }

    #[call]
    fn numbered(&self) -> (u8, Flow) {
        (1, Flow(self.0))
    }

    #[call]
    fn sum(&self, context: Context, to: ReplyTo, _cx: &mut noex::Context<Self>) -> Result {
        Result(context.0 + to.0)
    }

    #[call]
    fn last(&self) -> (Flow, noex::Flow) {
        (Flow(self.0), noex::Flow::Stop(ExitReason::Normal))
    }

    #[info]
    fn other(&mut self, _info: noex::Info) {
        self.0 += 1;
    }

    #[info]
    fn own(&mut self, info: Info) {
        self.0 += info.0;
    }
}

#[tokio::test]
async fn a_type_of_the_user_is_not_mistaken_for_the_type_of_noex_with_its_name() {
    let (a, b) = pair().await;
    let pid = {
        let _inside = a.enter();
        let server = SearchResult::start(()).await.expect("it starts");
        let post = |message| a.local().post(server.pid(), noex::Info::Other(message));
        assert!(post(Box::new(Info(10))) && post(Box::new("other")));
        server.pid()
    };
    let _inside = b.enter();
    let server = SearchResult::at(pid);
    let pipeline = PipelineRef::from_pid(pid);
    assert_eq!(server.sum(Context(1), ReplyTo(2)).await, Ok(Result(3)));
    assert_eq!(server.flow().await, Ok(Flow(11)));
    assert_eq!(server.numbered().await, Ok((1, Flow(11))));
    assert_eq!(pipeline.flow().await, Ok(Flow(11)));
    assert_eq!(pipeline.numbered().await, Ok((1, Flow(11))));
    assert_eq!(server.last().await, Ok(Flow(11)));
    assert!(server.flow().await.is_err());
    b.stop().await;
    a.stop().await;
}

struct Holder<T>(T);

#[noex::server(local)]
impl<T: Clone + Send + 'static> Holder<T> {
    fn init(value: T) -> Self {
        Self(value)
    }

    #[call]
    fn within(&self, context: &'static Context) -> (T, Flow) {
        (self.0.clone(), Flow(context.0))
    }

    #[call]
    fn last(&self) -> (T, noex::Flow) {
        (self.0.clone(), noex::Flow::Stop(ExitReason::Normal))
    }
}

#[tokio::test]
async fn a_generic_local_server_tells_the_types_apart_too() {
    let node = alone().await;
    let _inside = node.enter();
    let holder = Holder::start('a').await.expect("it starts");
    assert_eq!(holder.within(&Context(7)).await, Ok(('a', Flow(7))));
    assert_eq!(holder.last().await, Ok('a'));
    assert!(holder.last().await.is_err());
    node.stop().await;
}
