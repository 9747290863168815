//! `Part`: a child of the application that tests start. It prints what it does.

use std::time::Duration;

use noex::prelude::*;

/// A child with a name. Some names make it behave differently, as the handlers describe.
pub struct Part(&'static str);

#[noex::server(protocol = "noex.test.Part", vis = pub)]
impl Part {
    /// Prints a line when it has started. A `broken` part fails to start, a `hasty` one panics, and
    /// a `slow` one takes some time.
    async fn init(name: &'static str, cx: &mut Context<Self>) -> Result<Self, &'static str> {
        cx.trap_exit(true);
        assert_ne!(name, "hasty", "a hasty start");
        match name {
            "broken" => return Err("it is broken"),
            "slow" => {
                println!("?slow");
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            _ => {}
        }
        println!("+{name}");
        Ok(Self(name))
    }

    /// Replies after this time.
    #[call]
    async fn answer(&mut self, after: Duration) -> String {
        tokio::time::sleep(after).await;
        println!("answered");
        self.0.to_owned()
    }

    /// Blocks all worker threads of the program, forever.
    #[cast]
    fn block(&mut self) {
        for _ in 0..64 {
            noex::spawn(async {
                loop {
                    std::thread::park();
                }
            });
        }
    }

    #[cast]
    fn end(&mut self, reason: ExitReason) -> Flow {
        Flow::Stop(reason)
    }

    /// Panics, and panics again while the first panic unwinds. This aborts the program.
    #[cast]
    fn abort(&mut self) {
        let _guard = PanicsTwice;
        assert_eq!(self.0, "", "the first panic");
    }

    /// A `stubborn` part never ends.
    #[terminate]
    async fn terminate(&mut self) {
        if self.0 == "stubborn" {
            std::future::pending::<()>().await;
        }
        println!("-{}", self.0);
    }
}

struct PanicsTwice;

impl Drop for PanicsTwice {
    fn drop(&mut self) {
        assert!(!std::thread::panicking(), "the second panic");
    }
}
