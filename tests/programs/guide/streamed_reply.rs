// A reply that is streamed through a connection, for the guide.

use std::time::Duration;

use noex::prelude::*;

const WORDS: [&str; 3] = ["one ", "two ", "three"];

/// The number of words so far.
struct Answer(usize);

#[noex::server]
impl Answer {
    fn init(cx: &mut Context<Self>) -> Self {
        cx.cast_interval(Duration::from_millis(10), || AnswerCast::Think);
        Self(0)
    }

    #[connect]
    fn read(&self, seen: usize, cx: &mut Context<Self>) -> Result<String, String> {
        let text = WORDS[..self.0].concat();
        // After a restart, a client can be ahead. Reject it, because a panic would cause another restart.
        let rest = text.get(seen..).ok_or("the answer has begun again")?;
        if self.0 == WORDS.len() {
            cx.close_all(); // a late client gets the snapshot, and then the end
        }
        Ok(rest.to_owned())
    }

    #[cast]
    fn think(&mut self, cx: &mut Context<Self>) {
        match WORDS.get(self.0) {
            Some(word) => {
                self.0 += 1;
                cx.push_all(&word.to_string());
            }
            None => cx.close_all(),
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let answer = Answer::start(()).await?;

    let mut text = String::new();
    let mut tokens = answer.read(0).await??;
    while let Some(token) = tokens.recv().await? {
        text += &token;
        tokens.resume_with(answer.read(text.len()));
    }
    assert_eq!(tokens.end_reason(), Some(noex::ConnectionEnd::Closed)); // not `Refused`
    assert_eq!(text, "one two three");
    assert!(answer.read(99).await?.is_err());
    answer.stop().await?;
    Ok(())
}
