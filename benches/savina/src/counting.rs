//! Counting: a producer sends 1,000,000 increments to a counter. Then it asks for the count, and
//! reports it.

use crate::Savina;
use crate::reporter::Reports;

pub(crate) async fn run<P: Savina>() {
    let increments = harness::scaled(1_000_000);
    let mut reports = Reports::new();
    let _actors = P::counting(increments, reports.reporter()).await;
    assert_eq!(reports.all().await, [increments]);
}
