//! Publishes each number of the group `questions` to the group `answers`.

use std::error::Error;

use futures_util::StreamExt;
use noex::prelude::*;

pub(crate) async fn serve() -> Result<(), Box<dyn Error>> {
    let mut questions = Group("questions").subscribe::<u32>().await?;
    Group("answers").wait_for_members(1).await?;
    println!("ready");
    while let Some(number) = questions.next().await {
        assert!(Group("answers").publish(&number).is_empty());
    }
    Ok(())
}
