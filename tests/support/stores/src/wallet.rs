//! Three versions of a wallet. In the second one, the balance changes its type.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
pub struct Wallet {
    balance: u64,
}

#[noex::server(entity, durable, protocol = "wallet", vis = pub)]
impl Wallet {
    const fn init(_key: u32) -> Self {
        Self { balance: 0 }
    }

    #[call]
    pub fn deposit(&mut self, cents: u64) -> u64 {
        self.balance += cents;
        self.balance
    }

    #[cast]
    pub fn tip(&mut self, cents: u64) {
        self.balance += cents;
    }

    #[call]
    pub fn cents(&self) -> u64 {
        self.balance
    }
}

#[derive(Serialize, Deserialize)]
struct Money {
    euros: u64,
    cents: u64,
}

impl Money {
    const fn of(cents: u64) -> Self {
        let euros = cents / 100;
        let cents = cents % 100;
        Self { euros, cents }
    }
}

macro_rules! later_version {
    ($name:ident, { $($downgrade:tt)* }) => {
        #[derive(Serialize, Deserialize)]
        pub struct $name {
            balance: Money,
        }

        #[noex::server(entity, durable, protocol = "wallet", format = 1, vis = pub)]
        impl $name {
            const fn init(_key: u32) -> Self {
                Self { balance: Money::of(0) }
            }

            #[migrate(from = 0)]
            const fn upgrade(old: Wallet) -> Self {
                Self { balance: Money::of(old.balance) }
            }

            $($downgrade)*

            #[call]
            fn deposit(&mut self, cents: u64) -> u64 {
                self.tip(cents);
                self.cents()
            }

            #[cast]
            fn tip(&mut self, cents: u64) {
                self.balance = Money::of(self.cents() + cents);
            }

            #[call]
            fn cents(&self) -> u64 {
                self.balance.euros * 100 + self.balance.cents
            }
        }
    };
}

later_version!(SecondWallet, {
    #[migrate(to = 0)]
    fn downgrade(&self) -> Wallet {
        Wallet {
            balance: self.cents(),
        }
    }
});
later_version!(ThirdWallet, {});
