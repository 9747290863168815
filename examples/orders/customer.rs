//! `Customer`: the bonus of a user, and the orders that have this user's data.

use std::collections::BTreeSet;

use noex::prelude::*;

use crate::order::Order;

#[derive(Serialize, Deserialize)]
pub(crate) struct Customer {
    user: i64,
    bonus_cents: u64,
    orders: BTreeSet<u64>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Account {
    bonus_cents: u64,
    orders: BTreeSet<u64>,
}

/// Only the sign-up creates a customer. All other calls and messages have `.if_exists()`.
#[noex::server(entity, durable, protocol = "customer")]
impl Customer {
    const fn init(user: i64) -> Self {
        Self {
            user,
            bonus_cents: 0,
            orders: BTreeSet::new(),
        }
    }

    #[cast]
    const fn welcome(&mut self, bonus_cents: u64) {
        self.bonus_cents += bonus_cents;
    }

    #[call]
    fn add_order(&mut self, number: u64) {
        self.orders.insert(number);
    }

    /// The messages have no `.if_exists()`, because an order may still be on its way.
    #[cast]
    fn erase(&self, cx: &mut Context<Self>) {
        for number in &self.orders {
            cx.deliver(Order::of(*number)).forget(self.user);
        }
        cx.delete_state();
    }

    #[call]
    fn account(&self) -> Account {
        Account {
            bonus_cents: self.bonus_cents,
            orders: self.orders.clone(),
        }
    }
}
