//! `Tree`: a snapshot of the supervision tree, as its supervisors report it.

use anyhow::{Context as _, Result, ensure};
use noex::prelude::*;

use super::studio::Studio;
use super::wait::wait_for;
use crate::encoder::{Encoder, EncoderCall};
use crate::station::live_events;

#[derive(PartialEq)]
pub(super) struct Tree {
    studios: Vec<&'static str>,
    /// Each channel, followed by its workers.
    pub(super) channels: Vec<Row>,
    events: Vec<Row>,
}

#[derive(PartialEq)]
pub(super) struct Row {
    label: String,
    pid: Pid,
    pub(super) node: NodeId,
}

impl Tree {
    /// Waits until all children run, and each encoder has fetched a track from its playlist.
    pub(super) async fn when_working(studios: &[Studio]) -> Result<Self> {
        wait_for(async || Self::read(studios).await).await
    }

    /// Prints the tree, and marks the processes that `before` did not have.
    pub(super) fn print(&self, before: &Self) {
        let studios = self.studios.join(", ");
        println!("\n{:20}{studios}", "root");
        println!("{:20}{studios}", "├─ channels");
        print_rows("│  ", &self.channels, &before.channels);
        println!("{:20}{studios}", "└─ events");
        print_rows("   ", &self.events, &before.events);
        println!();
    }

    async fn read(studios: &[Studio]) -> Result<Self> {
        let supervisor = DistributedSupervisor::at(studios[0].channels().await?);
        let channels = supervisor.which_children().await?;
        let channels = Vec::from_iter(channels.iter().map(|child| (&*child.id, child.pid)));
        let events = live_events().which_children().await?;
        let events = Vec::from_iter(events.iter().map(|child| (&*child.id, child.pid)));
        Ok(Self {
            studios: studios.iter().map(|studio| studio.name).collect(),
            channels: read_rows(&channels).await?,
            events: read_rows(&events).await?,
        })
    }
}

impl Row {
    fn new(label: String, pid: Option<Pid>) -> Result<Self> {
        let pid = pid.with_context(|| format!("{label} is not running"))?;
        let launcher = Node::current().context("the launcher has no node")?;
        let node = launcher
            .local()
            .node_of(pid.creation())
            .context("a child's node is down")?;
        Ok(Self { label, pid, node })
    }
}

fn print_rows(trunk: &str, rows: &[Row], before: &[Row]) {
    for (index, row) in rows.iter().enumerate() {
        let change = match before.get(index) {
            None => "  new".to_owned(),
            Some(old) if old.pid == row.pid => String::new(),
            Some(old) if old.node.name() == row.node.name() => "  restarted".to_owned(),
            Some(old) => format!("  moved from {}", old.node.name()),
        };
        println!("{trunk}{:17}{}{change}", row.label, row.node.name());
    }
}

async fn read_rows(channels: &[(&str, Option<Pid>)]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (index, (id, pid)) in channels.iter().enumerate() {
        let is_last = index + 1 == channels.len();
        let branch = if is_last { "└─" } else { "├─" };
        let trunk = if is_last { "  " } else { "│ " };
        let channel = Row::new(format!("{branch} {id}"), *pid)?;
        let workers = Supervisor::at(channel.pid).which_children().await?;
        let playlist = Row::new(format!("{trunk} ├─ {}", workers[0].id), workers[0].pid)?;
        let encoder = Row::new(format!("{trunk} └─ {}", workers[1].id), workers[1].pid)?;

        let count = |reply| EncoderCall::CountTracks { reply };
        ensure!(
            Encoder::call(encoder.pid, count).await? > 0,
            "an encoder gets no tracks"
        );
        rows.extend([channel, playlist, encoder]);
    }
    Ok(rows)
}
