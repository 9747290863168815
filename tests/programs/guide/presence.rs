// Presence in a group, for the guide.

use noex::prelude::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Status {
    Online,
    Busy,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let _node = Node::start_local().await;
    let staff = Group("staff");

    let me = staff.enter(&Status::Online).await?;
    let pid = me.pid();
    assert_eq!(staff.values(), [(pid, Status::Online)]);

    // The first item lists all members, and later ones list what has changed.
    let mut people = staff.watch::<Status>()?;
    assert_eq!(people.recv().await, Some(vec![(pid, Some(Status::Online))]));

    me.set(&Status::Busy)?;
    assert_eq!(people.recv().await, Some(vec![(pid, Some(Status::Busy))]));

    drop(me);
    assert_eq!(people.recv().await, Some(vec![(pid, None)]));
    Ok(())
}
