//! The errors of `init` and of an application keep their causes.

use std::error::Error;
use std::io;

use anyhow::Context as _;
use noex::prelude::*;
use noex::supervisor::{ApplicationServer, SupervisorBuilder};

const TEXT: &str = "no settings: can't read a.toml: disk is gone";

#[derive(Debug, thiserror::Error)]
enum Broken {
    #[error("no settings")]
    Settings(#[source] Box<Self>),
    #[error("can't read a.toml")]
    File(#[source] io::Error),
    #[error("no settings: {0}")]
    Repeating(#[source] Box<Self>),
}

fn file() -> Box<Broken> {
    Box::new(Broken::File(io::Error::other("disk is gone")))
}

fn with_context() -> anyhow::Error {
    let read = Err::<(), _>(io::Error::other("disk is gone")).context("can't read a.toml");
    read.context("no settings").unwrap_err()
}

/// Returns the exit reason of a server whose `init` returns this error.
macro_rules! reason_of {
    ($error:expr, $type:ty) => {{
        struct Failing;

        #[noex::server]
        impl Failing {
            fn init() -> Result<Self, $type> {
                Err($error)
            }
        }

        match Failing::start(()).await {
            Err(StartError::Init(reason)) => reason,
            other => panic!("{other:?}"),
        }
    }};
}

#[tokio::test]
async fn contract_c66_an_error_of_init_keeps_its_causes() {
    let _node = Node::start_local().await;
    let reasons = [
        reason_of!(with_context(), anyhow::Error),
        reason_of!(Broken::Settings(file()), Broken),
        reason_of!(Broken::Repeating(file()), Broken),
        reason_of!(Broken::Settings(file()).into(), Box<dyn Error>),
        reason_of!(with_context().into(), Box<dyn Error + Send + Sync>),
        reason_of!(TEXT.into(), String),
        reason_of!(TEXT, &'static str),
        reason_of!(ExitReason::error(with_context()), ExitReason),
    ];
    assert_eq!(reasons[..], vec![ExitReason::Error(TEXT.into()); 8]);
    assert_eq!(
        reason_of!(ExitReason::Normal, ExitReason),
        ExitReason::Normal
    );
}

#[tokio::test]
async fn an_error_of_an_application_keeps_its_causes() {
    struct Failing;

    impl Application for Failing {
        async fn start(&mut self) -> Result<SupervisorBuilder, Box<dyn Error + Send + Sync>> {
            Err(Broken::Settings(file()).into())
        }
    }

    let _node = Node::start_local().await;
    let error = ApplicationServer::start(Failing).await.unwrap_err();
    assert_eq!(error, StartError::Init(ExitReason::Error(TEXT.into())));
}
