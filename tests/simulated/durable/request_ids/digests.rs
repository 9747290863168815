//! The canonical form, from which the stored hash of an id and the digest of a call are computed.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use noex::prelude::*;
use noex_core::codec::canonical;

use super::till::{Till, TillClient, host, tills};

fn form(value: impl Serialize) -> Vec<u8> {
    canonical(&value).unwrap()
}

#[derive(Serialize)]
enum Order {
    Pay {
        to: i32,
        note: Option<u8>,
        _tip: f32,
    },
    Mark(Option<u8>),
    Pair(bool, ()),
}

#[test]
fn the_canonical_form_never_changes() {
    let pay = |to, note, _tip| form(Order::Pay { to, note, _tip });
    assert_eq!(
        pay(-300, None, 2.0),
        b":\"\x03Pay{\"\x02to-\xac\x02\"\x03tip+\x02)"
    );
    assert_eq!(pay(0, Some(0), 0.0), b":\"\x03Pay{\"\x04note+\0)");
    assert_eq!(pay(0, None, 0.0), b"\"\x03Pay");
    assert_eq!(form(Order::Mark(None)), b"\"\x04Mark");
    assert_eq!(form(Order::Pair(true, ())), b":\"\x04Pair[tn)");
    assert_eq!(form(0.5), b".\x80\x80\x80\x80\x80\x80\x80\xf0\x3f");
    assert_eq!(form(Some(Some(()))), b"ssn");
    assert_eq!(form(BTreeMap::from([(1, ())])), b"{+\x01n)");
}

#[test]
fn values_that_mean_the_same_have_the_same_form() {
    assert_eq!(form(7_u8), form(7_i128));
    assert_eq!(form(Some("a")), form('a'));
    assert_eq!(form(noex::Bytes::from(vec![1, 200])), form([1, 200]));
    let set: HashSet<u32> = (0..300).collect();
    assert_eq!(form(&set), form(set.iter().collect::<BTreeSet<_>>()));
}

#[test]
fn values_that_differ_have_different_forms() {
    assert_ne!(form(("ab", "c")), form(("a", "bc")));
    assert_ne!(form((vec![1], vec![2])), form(([1, 2], [0; 0])));
    assert_ne!(
        form(BTreeMap::from([(1, 0)])),
        form(BTreeMap::<u8, u8>::new())
    );
    assert_ne!(form(1), form("1"));
}

/// The next version of [`Till`].
#[derive(Serialize, Deserialize)]
struct Register {
    coins: u64,
}

#[noex::server(entity, durable, protocol = "till")]
impl Register {
    const fn init(_key: u64) -> Self {
        Self { coins: 0 }
    }

    #[call]
    fn add(
        &mut self,
        caller: ReplyTo<u64>,
        #[serde(default)] tip: u8,
        _note: Option<String>,
        coins_: u32,
    ) {
        self.coins += u64::from(coins_) + u64::from(tip);
        caller.send(self.coins);
    }

    #[call]
    fn coins(&self, _currency: Option<String>) -> u64 {
        self.coins
    }
}

#[tokio::test(start_paused = true)]
async fn an_id_is_recognized_by_a_program_with_edited_handlers() {
    let net = tills(&["a"]).await;
    let old = Till::of(1);
    let new = Register::of(1);
    assert_eq!(net.run_on("z", old.add(5).id("add")).await, Ok(5));
    assert_eq!(net.run_on("z", old.coins().id("coins")).await, Ok(5));
    net.restart("a").await;
    host(&net, "a").await;
    net.start("y").await;
    let calls = async {
        assert_eq!(new.add(0, None, 1).await, Ok(6));
        assert_eq!(new.add(0, None, 5).id("add").await, Ok(5));
        assert_eq!(new.coins(None).id("coins").await, Ok(5));
        assert_eq!(
            new.add(1, None, 5).id("add").await,
            Err(CallError::IdReused)
        );
    };
    net.run_on("y", calls).await;
}
