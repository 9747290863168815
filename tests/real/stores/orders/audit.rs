//! Compares the orders and the stock in the store with the books of the provider.

use std::collections::BTreeMap;

use noex::job::JobError;
use noex_core::codec::decode_value;
use noex_durable::backend::auxiliary_tables::MessageList;
use noex_durable::backend::pages::{Pages, Rows};
use serde::de::DeserializeOwned;
use test_stores::purchase::{End, PRODUCTS, Purchase, REQUESTS_MAX, Stock, basket};
use test_stores::wait::eventually;

use super::provider::Provider;
use super::shops::Shops;

const ORDER: &str = "checkout.order";

/// Waits until no job and no result is left in the store at `url`, and checks it.
pub(super) async fn audit(url: &str, shops: &Shops, provider: &Provider) {
    for kind in ["noex.job:checkout.order.checkout", ORDER] {
        let all = MessageList {
            kind: kind.into(),
            is_parked_only: false,
            after: None,
        };
        eventually(&format!("no row of {kind} is left"), async || {
            let store = noex_store::open_to_read(url).await.unwrap();
            let waiting = store.auxiliary().list_messages(&all).await;
            waiting.unwrap().is_empty()
        })
        .await;
    }
    let store = noex_store::open_to_read(url).await.unwrap();
    let orders: Vec<Purchase> = states(&*store, ORDER).await;
    let stocks: Vec<Stock> = states(&*store, "checkout.product").await;
    assert_eq!(orders.len(), shops.placed);

    let books = provider.books();
    let mut charges = BTreeMap::new();
    for (order, is_paid) in books.charges.values() {
        let earlier = charges.insert(*order, *is_paid);
        assert_eq!(earlier, None, "order {order} was charged with two keys");
    }
    let mut sold = [0; PRODUCTS as usize];
    let mut counts = BTreeMap::<String, usize>::new();
    for order in &orders {
        let ended = Vec::from_iter(order.results.iter().map(|(job, _)| *job));
        assert!(ended.len() == 1 && ended == order.jobs, "{order:?}");
        let result = &order.results[0].1;
        let charge = charges.remove(&order.number);
        match result {
            Ok(End::Paid) => {
                assert_eq!(charge, Some(true), "{order:?}");
                let (product, count) = basket(order.number);
                sold[product as usize] += count;
            }
            Ok(End::Declined) => assert_eq!(charge, Some(false), "{order:?}"),
            Ok(End::SoldOut) => assert_eq!(charge, None, "{order:?}"),
            Err(error) => assert_eq!((error, charge), (&JobError::Cancelled, None), "{order:?}"),
        }
        *counts.entry(format!("{result:?}")).or_default() += 1;
    }
    assert_eq!(charges, BTreeMap::new());
    assert_eq!(stocks.len(), sold.len());
    for stock in stocks {
        let total = stock.left + sold[stock.product as usize];
        assert_eq!(total, Stock::opening(stock.product).left, "{stock:?}");
    }
    println!(
        "{} orders: {counts:?}; {} requests have failed, {} were repeats; at most {} were open, or \
         {} with those of frozen nodes",
        orders.len(),
        books.failures,
        books.repeats,
        books.open_max,
        books.open_max_of_all
    );
    assert_eq!(books.open_max, REQUESTS_MAX);
    assert_eq!(counts.len(), 4, "each kind of end occurs");
    assert!(books.failures > 0 && books.repeats > 0);
}

pub(super) async fn states<T: DeserializeOwned>(store: &dyn Rows, kind: &str) -> Vec<T> {
    let mut pages = Pages::new(kind);
    let mut states = Vec::new();
    while let Some(rows) = pages.next(store).await.unwrap() {
        for row in rows {
            states.push(decode_value(&row.data.unwrap()).unwrap());
        }
    }
    states
}
