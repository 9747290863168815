//! The states that a release writes into its fixtures, and the checks that they are all there.

use std::error::Error;
use std::fmt::Debug;
use std::time::{Duration, SystemTime};

use noex::prelude::*;
use noex::store::Store;
use serde::de::DeserializeOwned;

use super::value::{Shape, Value};

type Outcome = Result<(), Box<dyn Error>>;

/// The first call after a crash waits until the lease of the crashed node has expired.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// The time of an alarm that never rings: the start of the year 2200.
pub(crate) const FAR_FUTURE: Duration = Duration::from_secs(7_258_118_400);

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Owner {
    team: String,
    user: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct Id(u32);

/// Defines an entity for each type of key. Each of its keys stores a value of its own.
macro_rules! entities {
    ($($server:ident, $kind:literal, $key:ty, $keys:expr;)*) => {
        $(
            #[derive(Serialize, Deserialize)]
            struct $server {
                value: Option<Value>,
            }

            #[noex::server(entity, durable, protocol = $kind, vis = pub(crate))]
            impl $server {
                fn init(_key: $key) -> Self {
                    Self { value: None }
                }

                #[call]
                fn replace(&mut self, value: Value) -> Option<Value> {
                    self.value.replace(value)
                }
            }
        )*

        /// Hosts all entities, and stores the value of each key. Checks that the key had this value
        /// before, or none.
        async fn replace_values(are_stored: bool) -> Outcome {
            $($server::host(()).await?;)*
            Reminder::host(()).await?;
            $(
                for key in $keys {
                    let value = value_of(&key);
                    let entity = $server::of(key);
                    let old = entity.replace(value.clone()).timeout(TIMEOUT).await?;
                    assert_eq!(old, if are_stored { Some(value) } else { None });
                }
            )*
            Ok(())
        }

        async fn check_values(store: &Store) -> Outcome {
            $(
                check_keys::<$key>(store, $kind, &$keys).await?;
                for key in $keys {
                    let state = store.read::<$server>(&key).await?;
                    assert_eq!(state.and_then(|state| state.value), Some(value_of(&key)));
                }
            )*
            Ok(())
        }
    };
}

entities! {
    ByNumber, "number", i64, [0_i64, -300, i64::MAX];
    ByText, "text", String, ["", "ann", "Žluťoučký\0'kůň'"].map(String::from);
    ByBytes, "bytes", Vec<u8>, [vec![], vec![0_u8, 0xff]];
    ByArray, "array", [u8; 16], [[0xab_u8; 16]];
    ByTuple, "tuple", (String, u32), [(String::from("ann"), 12_u32)];
    ByNewtype, "newtype", Id, [Id(7)];
    ByStruct, "struct", Owner, [None, Some(7)].map(|user| Owner { team: "a".into(), user });
    ByEnum, "enum", Shape, [Shape::Point, Shape::Circle(1), Shape::Square { side: 1 }];
}

fn value_of(key: &impl Serialize) -> Value {
    Value::new(&serde_json::json!(key).to_string())
}

async fn check_keys<K>(store: &Store, kind: &str, keys: &[K]) -> Outcome
where
    K: DeserializeOwned + Debug + PartialEq,
{
    let states = store.states(kind, None).await?;
    assert_eq!(states.len(), keys.len(), "{kind}");
    for state in states {
        let key = state.key::<K>()?;
        assert!(keys.contains(&key), "{kind}: {key:?}");
        // The state from `init` is only written if the first call does not replace it in time.
        assert!(matches!(state.version, 1 | 2), "{kind}: {state:?}");
        assert_eq!(state.format, 0);
        assert_eq!(state.alarm(), None);
    }
    Ok(())
}

/// A server with a name, whose state is larger than a page of either store.
#[derive(Serialize, Deserialize)]
struct Till(String);

#[noex::server(durable, protocol = "till", vis = pub(crate))]
impl Till {
    fn init() -> Self {
        Self(String::new())
    }

    #[call]
    fn replace(&mut self, text: String) -> String {
        std::mem::replace(&mut self.0, text)
    }
}

fn receipts() -> String {
    (0..2_500).map(|number| number.to_string()).collect()
}

async fn replace_receipts() -> Result<String, Box<dyn Error>> {
    let till = Till::start(()).name(Global("till")).await?;
    Ok(till.replace(receipts()).timeout(TIMEOUT).await?)
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Reminder {
    due: Option<SystemTime>,
    rings: u32,
}

#[noex::server(entity, durable, protocol = "reminder", format = 3, vis = pub(crate))]
impl Reminder {
    fn init(_name: String) -> Self {
        Self::default()
    }

    #[call]
    fn set(&mut self, due: SystemTime, cx: &mut Context<Self>) {
        self.due = Some(due);
        cx.alarm_at(due);
    }

    #[call]
    fn get(&self, cx: &mut Context<Self>) -> (Option<SystemTime>, u32, Option<SystemTime>) {
        (self.due, self.rings, cx.alarm())
    }

    #[call]
    fn delete(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    #[info]
    fn ring(&mut self, _alarm: Alarm) {
        self.rings += 1;
    }
}

/// Fills an empty store. The node must end within five seconds, before the first alarm is due.
pub(crate) async fn write() -> Outcome {
    replace_values(false).await?;
    assert_eq!(replace_receipts().await?, "");
    let future = SystemTime::UNIX_EPOCH + FAR_FUTURE;
    Reminder::of("future").set(future).timeout(TIMEOUT).await?;
    Reminder::of("deleted").set(future).await?;
    Reminder::of("deleted").delete().await?;
    let soon = Duration::from_secs(SystemTime::UNIX_EPOCH.elapsed()?.as_secs() + 6);
    Ok(Reminder::of("overdue")
        .set(SystemTime::UNIX_EPOCH + soon)
        .await?)
}

/// Reads everything through the store. No server may have run since `write`.
pub(crate) async fn check_store() -> Outcome {
    let store = Store::current()?;
    // The kinds of the other files have checks of their own.
    let kinds = "array bytes enum newtype number reminder struct text till tuple";
    let mut stored_kinds = store.kinds().await?;
    stored_kinds.retain(|kind| !kind.contains("release-"));
    assert_eq!(stored_kinds.join(" "), kinds);
    check_values(&store).await?;
    check_keys(&store, "till", &[String::from("till")]).await?;
    let till = store.read::<Till>("till").await?;
    assert_eq!(till.map(|Till(text)| text), Some(receipts()));

    assert_eq!(store.read::<Reminder>("deleted").await?, None);
    assert_eq!(store.states("reminder", None).await?.len(), 2);
    let mut names = Vec::new();
    for alarm in store.alarms("reminder", None).await? {
        let name = alarm.key::<String>()?;
        let due = alarm.alarm();
        let state = store.read::<Reminder>(&name).await?;
        assert_eq!(alarm.format, 3);
        assert_eq!(state, Some(Reminder { due, rings: 0 }));
        names.push(name);
    }
    assert_eq!(names, ["overdue", "future"]);
    Ok(())
}

/// Reads everything through its server, and writes to the store. This can be repeated.
pub(crate) async fn check_servers() -> Outcome {
    replace_values(true).await?;
    assert_eq!(replace_receipts().await?, receipts());

    // The alarm has to start its entity, so this sends no message until it has rung.
    let store = Store::current()?;
    let has_rung = async {
        let mut polls = tokio::time::interval(Duration::from_millis(20));
        while store.alarms("reminder", None).await?.len() > 1 {
            polls.tick().await;
        }
        Outcome::Ok(())
    };
    tokio::time::timeout(TIMEOUT, has_rung).await??;
    let overdue = Reminder::of("overdue").get().timeout(TIMEOUT).await?;
    assert!(matches!(overdue, (Some(_), 1, None)), "{overdue:?}");

    let due = Some(SystemTime::UNIX_EPOCH + FAR_FUTURE);
    let future = Reminder::of("future").get().timeout(TIMEOUT).await?;
    assert_eq!(future, (due, 0, due));
    let deleted = Reminder::of("deleted");
    assert_eq!(deleted.get().timeout(TIMEOUT).await?, (None, 0, None));
    Ok(deleted.delete().await?)
}

/// Changes a state of `write`, whose node still runs but can't use the store. A call that reaches
/// that node fails, and is repeated.
pub(crate) async fn take_over() -> Outcome {
    ByNumber::host(()).await?;
    let changed = Value::new("changed");
    let mut tries = tokio::time::interval(Duration::from_millis(100));
    loop {
        tries.tick().await;
        if let Ok(old) = ByNumber::of(0_i64).replace(changed.clone()).await {
            assert!(old == Some(value_of(&0)) || old == Some(changed), "{old:?}");
            return Ok(());
        }
    }
}
