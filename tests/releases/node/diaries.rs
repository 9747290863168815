//! The recurring timers, the messages from outside, the deleted log and the patched state that a
//! release writes into its fixtures, and the checks that they can be used.

use std::error::Error;
use std::time::{Duration, SystemTime};

use noex::job::Every;
use noex::prelude::*;
use noex::store::{MessageFilter, Store, WaitingMessage};

use super::auxiliary::wait_until;
use super::stored::TIMEOUT;

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

const DIARY: &str = "release-diary";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Serialize, Deserialize)]
struct Diary {
    notes: Vec<String>,
}

#[noex::server(entity, durable, protocol = "release-diary", log = u64)]
impl Diary {
    fn init(_name: String) -> Self {
        Self { notes: Vec::new() }
    }

    #[cast]
    fn note(&mut self, text: String) {
        self.notes.push(text);
    }

    /// Returns the number of a new entry of the log.
    #[call]
    fn add(&mut self, text: String, cx: &mut Context<Self>) -> u64 {
        self.notes.push(text);
        cx.append(0)
    }

    #[call]
    fn set_timers(&self, cx: &mut Context<Self>) {
        for (name, every) in schedules() {
            cx.repeat(name, every).note(name.into());
        }
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }
}

/// Both ring every 24 hours, because Tokyo has no summer time.
fn schedules() -> [(&'static str, Every); 2] {
    [
        (
            "cron",
            Every::cron("0 3 * * *", "Asia/Tokyo").expect("it is valid"),
        ),
        ("period", Every::period(DAY).expect("it is not zero")),
    ]
}

fn long_note() -> String {
    (0..1_500).map(|number| number.to_string()).collect()
}

/// The clock must be days behind, so that `check` finds the timers due.
pub(crate) async fn write() -> Outcome {
    let url = std::env::var("NOEX_STORE")?;
    if !url.starts_with("file:") {
        noex_store::set_patches(&url, true).await?;
    }

    Diary::host(()).await?;
    Diary::of("timers").set_timers().timeout(TIMEOUT).await?;

    let large = Diary::of("large");
    large.add(long_note()).timeout(TIMEOUT).await?;
    large.add("in a patch".into()).timeout(TIMEOUT).await?;

    let deleted = Diary::of("deleted");
    assert_eq!(deleted.add("first".into()).timeout(TIMEOUT).await?, 1);
    Ok(deleted.delete().timeout(TIMEOUT).await?)
}

/// The messages only wait if this run does not host the diaries.
pub(crate) async fn write_from_outside() -> Outcome {
    let store = Store::current()?;
    let outside = Diary::of("outside");
    store
        .deliver(&outside, |to| to.note("first".into()))
        .await?;
    store
        .deliver(&outside, |to| to.note("second".into()))
        .await?;
    let absent = Diary::of("absent");
    store
        .deliver(&absent, |to| to.if_exists().note("dropped".into()))
        .await?;
    Ok(())
}

pub(crate) async fn check() -> Outcome {
    let store = Store::current()?;
    let all = MessageFilter::new(DIARY);
    assert_eq!(store.count_messages(&all).await?, 5);
    let mut timers = Vec::new();
    for (name, every) in schedules() {
        let timer = timer_of(&store, name).await?;
        assert_eq!(timer.every, Some(every));
        timers.push((name, timer.since));
    }

    let start = SystemTime::now();
    Diary::host(()).await?;
    for (name, first) in timers {
        wait_until(async || Ok(timer_of(&store, name).await?.since > start)).await?;
        let next = timer_of(&store, name).await?.since;
        assert_eq!(
            next.duration_since(first)?.as_millis() % DAY.as_millis(),
            0,
            "{name}"
        );

        // The missed runs become one. Today's run can be due during this check.
        let notes = notes_of(&store, "timers").await?;
        let runs = notes.iter().filter(|note| *note == name).count();
        assert!(matches!(runs, 1 | 2), "{notes:?}");
    }

    wait_until(async || Ok(store.count_messages(&all).await? == 2)).await?;
    assert_eq!(notes_of(&store, "outside").await?, ["first", "second"]);
    assert!(store.read::<Diary>("absent").await?.is_none());

    Diary::of("large")
        .add("new".into())
        .timeout(TIMEOUT)
        .await?;
    assert_eq!(
        notes_of(&store, "large").await?,
        [long_note().as_str(), "in a patch", "new"]
    );

    // A deletion skips a number.
    assert_eq!(
        Diary::of("deleted")
            .add("again".into())
            .timeout(TIMEOUT)
            .await?,
        3
    );
    Ok(())
}

async fn timer_of(store: &Store, name: &str) -> Outcome<WaitingMessage> {
    let mut timers = store
        .messages(&MessageFilter::new(DIARY).timer(name), None)
        .await?;
    Ok(timers.pop().ok_or("the timer is gone")?)
}

async fn notes_of(store: &Store, name: &str) -> Outcome<Vec<String>> {
    Ok(store
        .read::<Diary>(name)
        .await?
        .ok_or("the diary has no state")?
        .notes)
}
