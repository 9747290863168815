//! Logs as usual, and sends the spans to a collector.

use std::error::Error;

use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::prelude::*;

use crate::telemetry;

/// Sends the last batch when it is dropped.
pub(crate) struct Flush(SdkTracerProvider);

impl Drop for Flush {
    fn drop(&mut self) {
        if let Err(error) = self.0.shutdown() {
            tracing::warn!(%error, "the last spans were not exported");
        }
    }
}

pub(crate) fn set_up_logging() -> Result<Flush, Box<dyn Error + Send + Sync>> {
    let exporter = SpanExporter::builder().with_http().build()?;
    let provider = SdkTracerProvider::builder()
        .with_batch_exporter(exporter)
        .build();
    tracing_subscriber::registry()
        .with(LevelFilter::INFO)
        .with(noex::logging::layer())
        .with(telemetry::connect(&provider))
        .try_init()?;
    Ok(Flush(provider))
}
