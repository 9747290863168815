//! What the metrics, which need no token, say about failing jobs.

use noex::prelude::*;
use tokio::time::sleep;

use crate::lab::Function::Plain;
use crate::lab::{Act, KEYS, Lab, LabClient, laboratory, secs};

#[tokio::test(start_paused = true)]
async fn contract_c103_the_metrics_of_failing_jobs_have_no_error_and_no_step() {
    let net = laboratory(0, &["b"]).await;
    let observer = net.node("b").observer().await;
    // The step's name is also a part of the error, which the jobs of all owners share.
    let script = vec![Act::FailUntil("mail Ada Lovelace".into(), u32::MAX)];
    for key in 0..KEYS {
        let lab = Lab::of(key);
        let submit = lab.submit(Plain, vec![script.clone(); 3]);
        net.run_on("a", submit).await.unwrap();
    }
    // A function counts as failing once it has done so in the reports of 15 s.
    let mut metrics = String::new();
    for _ in 0..8 {
        sleep(secs(5)).await;
        metrics = observer.metrics().await;
    }

    let lines = metrics.lines();
    let failing = Vec::from_iter(lines.filter(|line| line.starts_with("noex_jobs_failing")));
    let sample =
        r#"noex_jobs_failing{function="lab.plain",error="the dashboard has the errors"} 1"#;
    assert_eq!(failing, [sample]);
    assert!(!metrics.contains("Lovelace"), "{metrics}");
}
