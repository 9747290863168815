//! Publishes each number of the group `questions` to the group `answers`.

use std::error::Error;

use noex::prelude::*;

pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    // The test joins this group after it has begun to listen, so its listener is known too.
    Group("answers").wait_for_members(1).await?;
    let mut questions = Group("questions").listen::<u32>().await?;
    // `listen` waits only briefly for the other nodes.
    Group("questions").announced().await;
    println!("ready");
    while let Some(item) = questions.recv().await {
        // The test notices a missed value.
        if let Ok(number) = item {
            Group("answers").publish(&number);
        }
    }
    Ok(())
}
