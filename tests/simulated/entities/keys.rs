//! Different keys never share an entity, equal keys never get two, and stored keys are still found.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::net::IpAddr;

use noex::Wire;
use noex::gen_server::NodeLocal;
use noex::prelude::*;
use noex::testing::cluster;
use noex_core::id::EncodedKey;
use noex_core::key::{Compact, KeyCodec};
use noex_testkit::quick_or_thorough;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use test_servers::lists::{running, secs};
use tokio::time::sleep;

/// Declares types that can be keys.
macro_rules! keys {
    ($($item:item)*) => {$(
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        $item
    )*};
}

keys! {
    #[derive(Hash, Default)]
    #[serde(default)]
    struct Owner {
        #[serde(skip_serializing_if = "Option::is_none")]
        user: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<u64>,
    }

    /// Like `Owner`, but a missing field has no default in an array.
    struct Strict {
        #[serde(skip_serializing_if = "Option::is_none")]
        user: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        team: Option<u64>,
    }

    /// A key that has got an optional field.
    struct Grown {
        id: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        region: Option<String>,
    }

    /// If `tenant` is left out, `name` takes its position, but no other key has these bytes.
    #[derive(Default)]
    #[serde(default)]
    struct Shifted {
        #[serde(skip_serializing_if = "Option::is_none")]
        tenant: Option<String>,
        name: String,
    }

    struct Skips {
        id: u64,
        #[serde(skip)]
        hidden: u64,
    }

    struct Needs {
        #[serde(skip_serializing_if = "Vec::is_empty")]
        tags: Vec<u8>,
    }

    struct Holder<T> {
        inner: T,
    }

    struct Flat<T> {
        id: u8,
        #[serde(flatten)]
        rest: T,
    }

    enum External {
        Root,
        Id(u64),
        Pair(String, i8),
        Owned { owner: Owner },
    }

    #[serde(tag = "type")]
    enum Internal {
        Root,
        Owned { owner: Owner, data: Vec<u8> },
    }

    #[serde(tag = "type", content = "of")]
    enum Adjacent {
        Root,
        Owned(Owner),
    }

    #[serde(untagged)]
    enum Untagged {
        Text(String),
        Binary(Vec<u8>),
        Number(u32),
        Twin(u64),
    }

    #[serde(untagged)]
    enum Blob {
        Text(String),
        Binary(noex::Bytes),
    }

    enum Filter {
        Not(Box<Self>),
        Word(String),
    }

    struct Unit;
}

/// A float for which all zeros are equal, and so are all NaNs.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Degrees(f64);

impl PartialEq for Degrees {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0 || self.0.is_nan() && other.0.is_nan()
    }
}

impl Eq for Degrees {}

/// A float that is compared by its bits.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Bits(f32);

impl PartialEq for Bits {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for Bits {}

/// Gives any type the `Hash` that a key needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
struct Key<T>(T);

impl<T> Hash for Key<T> {
    fn hash<H: Hasher>(&self, _state: &mut H) {}
}

/// Knows the key that its `init` has got.
struct Mirror<K>(Key<K>);

impl<K: Wire + Eq + Clone> GenServer for Mirror<K> {
    type Args = Key<K>;
    type Call = ReplyTo<NodeLocal<K>>;
    type Cast = ();

    async fn init(key: Key<K>, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self(key))
    }

    async fn handle_call(&mut self, reply: Self::Call, _cx: &mut Context<Self>) -> Flow {
        reply.send(NodeLocal(self.0.0.clone()));
        Flow::Continue
    }
}

impl<K: Wire + Eq + Clone> Entity for Mirror<K> {
    type Key = Key<K>;
    type Shared = ();

    fn init_args(key: Key<K>, (): ()) -> Key<K> {
        key
    }
}

/// Returns the bytes of a key, or the reason why it is refused.
fn bytes<K: Wire + Eq + Clone>(key: &K) -> Result<Vec<u8>, String> {
    use noex::gen_server::Dest;
    let entity = Mirror::<K>::of(Key(key.clone()));
    match entity.as_entity() {
        Some(id) => Ok(id.key.0.to_vec()),
        None => Err(format!("{entity:?}")),
    }
}

/// Returns the bytes that release 0.1.0 has given to a key.
fn released(key: &impl Serialize) -> Vec<u8> {
    rmp_serde::to_vec(key).unwrap()
}

/// Checks that each key reaches `init` equal, and that only equal keys have the same entity.
async fn reach_init<K: Wire + Eq + Clone + Debug>(keys: &[K]) {
    Mirror::<K>::host(()).await.unwrap();
    for key in keys {
        let seen = Mirror::<K>::of(Key(key.clone())).call(|reply| reply).await;
        assert_eq!(seen, Ok(NodeLocal(key.clone())));
        let read = KeyCodec::of::<K>().encode(key).unwrap();
        assert_eq!(read.0[..], bytes(key).unwrap(), "{key:?}");
        for other in keys {
            assert_eq!(
                bytes(key) == bytes(other),
                key == other,
                "{key:?} {other:?}"
            );
        }
    }
}

const fn owner(user: Option<u64>, team: Option<u64>) -> Owner {
    Owner { user, team }
}

const OWNERS: [Owner; 4] = [
    owner(None, None),
    owner(Some(7), None),
    owner(None, Some(7)),
    owner(Some(7), Some(7)),
];

fn shifted(tenant: Option<&str>, name: &str) -> Shifted {
    let tenant = tenant.map(str::to_owned);
    let name = name.to_owned();
    Shifted { tenant, name }
}

#[tokio::test(start_paused = true)]
async fn contract_c66_different_keys_never_share_an_entity() {
    let _node = Node::start_local().await;
    reach_init(&OWNERS).await;
    reach_init(&OWNERS.map(|Owner { user, team }| Strict { user, team })).await;
    reach_init(&OWNERS.map(|owner| External::Owned { owner })).await;
    reach_init(&OWNERS.map(|owner| Internal::Owned {
        owner,
        data: vec![1],
    }))
    .await;
    reach_init(&OWNERS.map(Adjacent::Owned)).await;
    reach_init(&[Some(Adjacent::Root), None]).await;
    reach_init(&OWNERS.map(|rest| Flat { id: 1, rest })).await;
    reach_init(&[
        shifted(None, "a"),
        shifted(Some("a"), ""),
        shifted(None, ""),
    ])
    .await;
    let text = Untagged::Text("hi".into());
    let binary = Untagged::Binary(b"hi".into());
    reach_init(&[text, binary, Untagged::Number(1), Untagged::Twin(1 << 40)]).await;
    reach_init(&[Bits(0.0), Bits(-0.0), Bits(f32::NAN), Bits(-f32::NAN)]).await;
    reach_init(&[vec![1, 2], vec![2, 1]]).await;
    reach_init(&[Blob::Text("hi".into()), Blob::Binary(b"hi".to_vec().into())]).await;
    let inner = |last| (IpAddr::from([10, 0, 0, last]), Unit, OWNERS[2].clone());
    reach_init(&[1, 2].map(|last| Flat {
        id: 1,
        rest: Holder { inner: inner(last) },
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn contract_c66_equal_keys_never_get_two_entities() {
    fn copies<T>(make: impl Fn() -> T) -> [T; 20] {
        std::array::from_fn(|_| make())
    }
    let _node = Node::start_local().await;
    let map = |len: u8| {
        (0..len)
            .map(|it| (it.to_string(), it))
            .collect::<HashMap<_, _>>()
    };
    reach_init(&copies(|| HashSet::from([1, 2]))).await;
    reach_init(&copies(|| map(9))).await;
    reach_init(&copies(|| Flat {
        id: 1,
        rest: map(2),
    }))
    .await;
    reach_init(&copies(|| (vec![map(3), map(2)], OWNERS[2].clone()))).await;
    reach_init(&[0.0, -0.0, f64::NAN, -f64::NAN, 1.5].map(Degrees)).await;
}

#[test]
fn contract_c66_a_key_that_would_come_back_as_another_is_refused() {
    fn refused<K: Wire + Eq + Clone>(key: &K, parts: &[&str]) {
        let error = bytes(key).unwrap_err();
        assert!(parts.iter().all(|it| error.contains(it)), "{error}");
    }
    let inner = vec![None, Some(None::<u8>)];
    refused(&Holder { inner }, &["`inner[1]`", "`Some(None)`", "`None`"]);
    refused(&Holder { inner: Some(()) }, &["`inner`"]);
    let inner = Needs { tags: Vec::new() };
    refused(&Holder { inner }, &["`inner`", "`tags`"]);
    refused(
        &Holder {
            inner: NodeLocal(1),
        },
        &["`inner`", "NodeLocal"],
    );
    // The first key is in the cache when the second one, with the same bytes, is checked.
    assert!(bytes(&Skips { id: 1, hidden: 0 }).is_ok());
    refused(&Skips { id: 1, hidden: 1 }, &["Skips", "#[serde(skip)]"]);
    assert!(bytes(&Untagged::Number(1)).is_ok());
    refused(&Untagged::Twin(1), &["Untagged", "untagged enum"]);
    let hidden = KeyCodec::of::<Option<Option<u8>>>().encode(&Some(None::<u8>));
    assert!(hidden.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_key_can_be_as_deep_as_any_value() {
    let _node = Node::start_local().await;
    let not = |inner, _| Filter::Not(Box::new(inner));
    let filter = |levels| (1..levels).fold(Filter::Word("a".into()), not);
    reach_init(&[filter(128)]).await;
    let error = bytes(&filter(129)).unwrap_err();
    assert!(
        error.contains("`Not.Not.") && error.contains("limit of 128"),
        "{error}"
    );
}

#[test]
fn contract_c66_keys_of_the_released_version_keep_their_bytes() {
    #[expect(clippy::needless_pass_by_value, reason = "the cases are shorter")]
    fn keeps<K: Wire + Eq + Clone + Debug>(key: K) {
        assert_eq!(bytes(&key), Ok(released(&key)), "{key:?}");
        let read = KeyCodec::of::<K>().encode(&key).unwrap();
        assert_eq!(read.0[..], released(&key), "{key:?}");
    }
    assert_eq!(bytes(&External::Id(1)).unwrap(), b"\x81\xa2Id\x01");
    keeps((
        -300,
        "a".to_owned(),
        'ü',
        true,
        u128::MAX,
        [1_u8; 3],
        Unit,
        (),
    ));
    keeps((
        Some(1),
        None::<u8>,
        vec![2_u8, 1],
        noex::Bytes::from(vec![2, 1]),
    ));
    keeps((External::Root, External::Pair("a".into(), -1)));
    keeps((
        Internal::Root,
        Adjacent::Owned(OWNERS[3].clone()),
        Untagged::Binary(vec![1]),
    ));
    keeps(IpAddr::from([10, 0, 0, 1]));
    keeps(Blob::Binary(b"hi".to_vec().into()));
    keeps(BTreeSet::from(
        ["b", "ab"].map(|it| std::cmp::Reverse(it.to_owned())),
    ));
    let reversed = BTreeMap::from([1, 2].map(|it| (std::cmp::Reverse(it.to_string()), it)));
    keeps(Flat {
        id: 1,
        rest: reversed,
    });
    keeps(Flat {
        id: 1,
        rest: OWNERS[3].clone(),
    });
    keeps((HashSet::from([1]), Degrees(0.0), Degrees(-1.5), Bits(-0.0)));
    keeps(Skips { id: 1, hidden: 0 });
    keeps(Grown {
        id: 1,
        region: None,
    });
    assert_eq!(
        bytes(&Grown {
            id: 1,
            region: None
        }),
        bytes(&Holder { inner: 1 })
    );
    // Team 7 had the bytes of user 7 too.
    keeps(owner(Some(7), None));
    keeps(owner(None, None));
    keeps(shifted(None, "a"));
    keeps(shifted(Some("a"), ""));
    keeps((1, Some(vec![shifted(None, "a"), shifted(Some("b"), "c")])));
}

#[test]
fn contract_c66_random_keys_have_the_same_bytes_only_if_they_are_equal() {
    type Random = (
        Vec<External>,
        Flat<HashMap<String, Owner>>,
        Shifted,
        Internal,
    );
    let seed = rand::random();
    let mut rng = StdRng::seed_from_u64(seed);
    let mut seen: HashMap<Vec<u8>, Random> = HashMap::new();
    for _ in 0..quick_or_thorough(100, 400) {
        let mut pick = |count: usize| rng.random_range(0..count);
        let [one, two, three] = [(); 3].map(|()| OWNERS[pick(4)].clone());
        let list = vec![External::Owned { owner: one }; pick(3)];
        let rest = ["a", "b"].map(|it| (it.to_owned(), two.clone()));
        let rest = rest.into_iter().take(pick(3)).collect();
        let name = shifted([None, Some("a")][pick(2)], ["", "a"][pick(2)]);
        let owner = three;
        let data = Vec::new();
        let key = (
            list,
            Flat { id: 1, rest },
            name,
            Internal::Owned { owner, data },
        );
        let encoded = bytes(&key).unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        let decoded = EncodedKey::from(&*encoded).decode::<Random>();
        assert_eq!(decoded.as_ref(), Ok(&key), "seed {seed}");
        // A decoded copy has another order in its map.
        assert_eq!(bytes(&decoded.unwrap()).unwrap(), encoded, "seed {seed}");
        assert_eq!(
            *seen.entry(encoded).or_insert_with(|| key.clone()),
            key,
            "seed {seed}"
        );
    }
}

#[derive(Serialize, Deserialize)]
struct Wallet {
    owner: Owner,
    coins: u64,
}

#[noex::server(entity, durable, protocol = "wallet")]
impl Wallet {
    fn init(owner: Owner) -> Self {
        Self { owner, coins: 0 }
    }

    #[call]
    fn pay(&mut self, coins: u64, cx: &mut Context<Self>) -> u64 {
        cx.alarm_after(secs(3_600));
        self.coins += coins;
        self.coins
    }

    #[info]
    fn double(&mut self, _alarm: Alarm) {
        self.coins *= 2;
    }
}

#[tokio::test(start_paused = true)]
async fn contract_c66_calls_alarms_and_reads_find_the_same_state_for_a_key() {
    let net = cluster(2).await;
    net.open_store("a").await.unwrap();
    let store = net.open_store("b").await.unwrap();
    net.run_on("a", Wallet::host(())).await.unwrap();
    let [_, user, team, _] = &OWNERS;
    assert_eq!(net.run_on("b", Wallet::of(user).pay(1)).await, Ok(1));
    assert!(store.read::<Wallet>(team).await.unwrap().is_none());
    assert_eq!(net.run_on("b", Wallet::of(team).pay(100)).await, Ok(100));
    sleep(secs(3_000)).await;
    assert_eq!(running(&net, "a"), 0);
    sleep(secs(610)).await;
    for (key, coins) in [(user, 2), (team, 200)] {
        let wallet = store.read::<Wallet>(key).await.unwrap().unwrap();
        assert_eq!((&wallet.owner, wallet.coins), (key, coins));
    }
    let listed = store.states("wallet", None).await.unwrap();
    let listed: HashSet<Owner> = listed.iter().flat_map(|it| it.key.decode()).collect();
    assert_eq!(listed, [user.clone(), team.clone()].into());
}

#[test]
fn a_key_is_shown_as_a_person_would_write_it() {
    #[expect(clippy::needless_pass_by_value, reason = "the cases are shorter")]
    fn shown<K: Wire + Eq>(key: K) -> String {
        let (bytes, _) = Compact::of(&key).unwrap().settle(&key).unwrap();
        format!("{bytes:?}")
    }
    assert_eq!(shown(-300), "-300");
    assert_eq!(
        shown("a\n\u{1b}\u{202e}".to_owned()),
        r#""a\n\u{1b}\u{202e}""#
    );
    assert_eq!(shown(External::Id(1)), "Id(1)");
    assert_eq!(shown(External::Pair("a".into(), -1)), r#"Pair("a", -1)"#);
    assert_eq!(shown((true, None::<u8>, Degrees(1.5))), "[true, None, 1.5]");
    assert_eq!(shown(owner(None, Some(7))), "{team: 7}");
    assert_eq!(
        shown(BTreeMap::from([("A\n".to_owned(), 1)])),
        r#"{"A\n": 1}"#
    );
    assert_eq!(shown(noex::Bytes::from(vec![0, 255])), "0x00ff");
    assert_eq!(format!("{:?}", EncodedKey::from(&b"\x92\n"[..])), "0x920a");
}
