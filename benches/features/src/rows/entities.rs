//! Entities in memory, on one node.

use noex::prelude::*;

use super::messages::{calls_of, one_by_one};
use super::{tokio_call, tokio_calls_to_each, tokio_casts, tokio_start};
use crate::clock::rounds;
use crate::servers::*;
use crate::suite::{Setting, Suite, all, check};

const KEYS: (u64, &str) = (100, "keys");

pub fn add(suite: &mut Suite) {
    suite.subject("entity", Setting::Node);
    let call = &tokio_call();
    suite.row("call", KEYS, call, async |n| {
        Cart::host(()).await?;
        all(n, |i| async move { cart(i).double(i).await }).await?;
        let cart = cart(0);
        one_by_one(|i| cart.double(i)).await
    });
    suite.row(
        "call to each key",
        KEYS,
        &tokio_calls_to_each(),
        async |n| {
            Cart::host(()).await?;
            let carts: Vec<_> = (0..n).map(cart).collect();
            calls_of(n, 2, |i| carts[i as usize].double(i)).await
        },
    );
    suite.row("if_exists for a missing key", KEYS, call, async |n| {
        Cart::host(()).await?;
        all(n, |i| async move { cart(i).double(i).await }).await?;
        let missing = cart(n);
        for _ in rounds(1) {
            check(missing.double(1).if_exists().await?, None)?;
        }
        Ok(())
    });
    suite.row("casts", (100, "casts"), &tokio_casts(), async |n| {
        Cart::host(()).await?;
        let cart = cart(0);
        for _ in rounds(n) {
            (0..n).try_for_each(|_| cart.bump())?;
            check(cart.take_count().await?, n)?;
        }
        Ok(())
    });
    let start = &tokio_start();
    suite.row("start and stop", KEYS, start, async |n| {
        Cart::host(()).await?;
        for round in rounds(n) {
            let carts: Vec<_> = (round * n..).take(n as usize).map(cart).collect();
            all(n, |i| carts[i as usize].double(i)).await?;
            carts.iter().try_for_each(|cart| cart.finish())?;
        }
        Ok(())
    });
    suite.row(
        "connect, with #[presence]",
        (30, "clients"),
        start,
        async |n| {
            Cart::host(()).await?;
            let room = cart(0);
            let _clients = all(n, |user| room.visit(user)).await?;
            for _ in rounds(1) {
                check(room.visit(n).await?.recv().await?, Some(n))?;
            }
            Ok(())
        },
    );
}
