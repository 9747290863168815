//! The servers of a shop. They have no code for traces.

use std::time::Duration;

use noex::prelude::*;

/// What has been sold of one item.
pub(crate) struct Stock {
    item: String,
    packed: u64,
}

#[noex::server(entity, protocol = "stock")]
impl Stock {
    fn init(item: String) -> Self {
        Self { item, packed: 0 }
    }

    /// Returns `true` if the order was placed.
    #[call]
    pub(crate) async fn sell(&self, number: u64, cx: &mut Context<Self>) -> bool {
        // With the deadline, a busy order skips this call once the customer has stopped waiting.
        let order = Order::of(number);
        let place = order.place(self.item.clone()).deadline(cx.deadline());
        place.await.is_ok()
    }

    #[cast]
    fn pack(&mut self, number: u64, cx: &mut Context<Self>) {
        self.packed += 1;
        cx.spawn(async move { tracing::info!(number, "label printed") });
        cx.cast_after(Duration::from_millis(20), StockCast::Recount);
    }

    #[cast]
    fn recount(&self) {
        tracing::info!(packed = self.packed, "shelf counted");
    }
}

/// An order, and its item once it is placed.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    number: u64,
    item: Option<String>,
}

#[noex::server(entity, durable, protocol = "order")]
impl Order {
    const fn init(number: u64) -> Self {
        Self { number, item: None }
    }

    #[call]
    fn place(&mut self, item: String, cx: &mut Context<Self>) {
        if let Err(error) = Stock::of(item.clone()).pack(self.number) {
            tracing::warn!(%error, "order not packed");
        }
        cx.deliver(Sales::of(item.clone())).book();
        cx.schedule("thank", Duration::from_millis(50)).thank();
        self.item = Some(item);
    }

    #[cast]
    fn thank(&self) {
        tracing::info!(item = self.item, "customer thanked");
    }
}

/// How often an item has been sold.
#[derive(Serialize, Deserialize)]
pub(crate) struct Sales(u64);

#[noex::server(entity, durable, protocol = "sales")]
impl Sales {
    fn init(_item: String) -> Self {
        Self(0)
    }

    #[cast]
    fn book(&mut self) {
        self.0 += 1;
        tracing::info!(sales = self.0, "sale booked");
    }
}
