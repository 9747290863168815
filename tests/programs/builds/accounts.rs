//! What all versions of an account have in common.

/// Makes a state an entity with the protocol "account". Its call `add` changes `$field`.
///
/// | command | answer |
/// |---|---|
/// | `add TENANT USER AMOUNT` | the state afterwards |
/// | `read TENANT USER` | the state, from `store.read` |
macro_rules! account {
    (
        $state:ident,
        |$tenant:ident, $user:ident| -> $key:ty { $make_key:expr },
        $field:ident
        $(, format = $format:tt, { $($migrations:tt)* })?
    ) => {
        #[noex::server(entity, durable, protocol = "account" $(, format = $format)?)]
        impl $state {
            fn init(_key: $key) -> Self {
                Self::default()
            }

            #[call]
            fn add(&mut self, amount: u64) -> String {
                self.$field += amount;
                format!("{self:?}")
            }

            $($($migrations)*)?
        }

        impl $state {
            async fn serve() -> Outcome<()> {
                Self::host(()).await?;
                let key = |$tenant: u32, $user: u32| $make_key;
                console::serve(async |words| match *words {
                    ["add", tenant, user, amount] => {
                        let account = Self::of(key(tenant.parse()?, user.parse()?));
                        Ok(account.add(amount.parse()?).timeout(TIMEOUT).await?)
                    }
                    ["read", tenant, user] => {
                        let key = key(tenant.parse()?, user.parse()?);
                        Ok(format!("{:?}", Store::current()?.read::<Self>(key).await?))
                    }
                    _ => console::unknown(),
                })
                .await
            }
        }
    };
}

pub(crate) use account;
