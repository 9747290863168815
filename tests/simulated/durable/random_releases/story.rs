//! `Story`: the deployments of one seed.

use noex::testing::{TestCluster, cluster_with_seed};
use noex_testkit::{SEEDS, quick_or_thorough, seeds};
use test_servers::lists::secs;
use tokio::time::sleep;

use super::changes::Dice;
use super::expected::Expected;
use super::release::Release;
use super::rules::conflicts;
use super::servers::{ENTITIES, start, visit};

const STEPS: usize = 16;
const MAIN: &str = "a";
const CANARY: &str = "b";

#[tokio::test(start_paused = true)]
async fn contract_c102_random_releases_read_what_was_written_or_are_refused_by_the_rules() {
    let mut counts = Counts::default();
    for seed in seeds(quick_or_thorough(5..8, 0..100)) {
        println!("seed {seed}");
        Story::run(seed, &mut counts).await;
    }

    println!("{counts:?}");
    if std::env::var_os(SEEDS).is_none() {
        assert!(counts.refusals > 0 && counts.carried_values > 0);
        assert!(counts.canary_writes > 0 && counts.failed_loads > 0);
    }
}

#[derive(Debug, Default)]
struct Counts {
    refusals: usize,
    carried_values: usize,
    canary_writes: usize,
    failed_loads: usize,
}

struct Story<'a> {
    net: TestCluster,
    dice: Dice,
    /// The releases that have started, in the order of their first starts. The next fields are
    /// indices.
    releases: Vec<Release>,
    running: usize,
    canary: Option<usize>,
    started_last: usize,
    /// The first release that has run since the last new one was deployed.
    oldest_in_use: usize,
    entities: [Expected; ENTITIES],
    last_stamp: u64,
    counts: &'a mut Counts,
}

impl<'a> Story<'a> {
    async fn run(seed: u64, counts: &'a mut Counts) {
        let mut dice = Dice::new(seed);
        let mut story = Self {
            net: cluster_with_seed(1, seed).await,
            releases: vec![dice.first_release()],
            dice,
            running: 0,
            canary: None,
            started_last: 0,
            oldest_in_use: 0,
            entities: Default::default(),
            last_stamp: 0,
            counts,
        };
        story.roll_back(0).await;
        for entity in 0..ENTITIES {
            story.visit(entity, true).await;
        }

        for _ in 0..STEPS {
            match story.dice.below(8) {
                0 => story.roll_back(story.running.saturating_sub(1)).await,
                1 => story.roll_back(story.releases.len() - 1).await,
                2 => {
                    let any = story.dice.below(story.releases.len());
                    story.roll_back(any).await;
                }
                3 | 4 => story.try_canary().await,
                _ => story.deploy().await,
            }
            story.traffic().await;
        }
        story.net.stop(MAIN).await;
    }

    /// A release that has started once always starts again.
    async fn roll_back(&mut self, release: usize) {
        println!("roll back to {release}");
        self.net.stop(MAIN).await;
        let started = start(&self.net, MAIN, &self.releases[release]).await;
        assert_eq!(started, Ok(()));
        self.running = release;
        self.started_last = release;
        self.oldest_in_use = self.oldest_in_use.min(release);
    }

    async fn deploy(&mut self) {
        let may_migrate = self.releases.iter().all(|release| release.format() == 0);
        let next = self.next_release(may_migrate);
        let known_count = self.releases.len();
        self.net.stop(MAIN).await;
        let Some(release) = self.start(MAIN, next).await else {
            return self.roll_back(self.running).await;
        };
        self.running = release;
        if release == known_count {
            self.oldest_in_use = release;
        }
    }

    /// Runs a release beside the running one, and abandons it. The running node does not restart.
    async fn try_canary(&mut self) {
        let next = self.next_release(false);
        self.canary = self.start(CANARY, next).await;
        if self.canary.is_some() {
            // A new host asks for its share of the slots after 10 s.
            sleep(secs(12)).await;
            self.traffic().await;
        }
        self.net.stop(CANARY).await;
        self.canary = None;
    }

    fn next_release(&mut self, may_migrate: bool) -> Release {
        let running = &self.releases[self.running];
        let latest = &self.releases[self.started_last].state;
        self.dice.next_release(running, latest, may_migrate)
    }

    /// Returns the index of the release, unless it is refused. Checks that a refusal has a cause.
    async fn start(&mut self, node: &str, next: Release) -> Option<usize> {
        println!("start on {node}: {next}");
        let known = self.releases.iter().position(|release| *release == next);
        if let Err(error) = start(&self.net, node, &next).await {
            println!("refused: {error}");
            assert_eq!(known, None);
            let in_use = &self.releases[self.oldest_in_use..];
            let causes = Vec::from_iter(in_use.iter().flat_map(|old| conflicts(old, &next)));
            assert_names_a_cause(&error, &causes);
            self.counts.refusals += 1;
            return None;
        }

        let release = known.unwrap_or(self.releases.len());
        if known.is_none() {
            self.releases.push(next);
        }
        println!("it is release {release}");
        self.started_last = release;
        self.oldest_in_use = self.oldest_in_use.min(release);
        Some(release)
    }

    /// Leaves some entities alone, so that states skip releases.
    async fn traffic(&mut self) {
        for entity in 0..ENTITIES {
            match self.dice.below(4) {
                0 if entity > 0 => {}
                1 => self.visit(entity, false).await,
                _ => self.visit(entity, true).await,
            }
        }
    }

    async fn visit(&mut self, entity: usize, wants_write: bool) {
        let expected = &mut self.entities[entity];
        let running = &self.releases[self.running];
        // With a write, it is certain which release has migrated the state.
        let migrates = expected.format < running.format();
        self.last_stamp += 1;
        let stamp = (wants_write || migrates).then_some(self.last_stamp);
        let answer = visit(&self.net, MAIN, running, entity, stamp).await;
        println!("entity {entity}: {answer:?}");

        let visit = match answer {
            Ok(visit) => visit,
            Err(error) => {
                let hosts = self.canary.into_iter().chain([self.running]);
                let causes = hosts.flat_map(|host| expected.obstacles(&self.releases[host]));
                assert_names_a_cause(&error, &Vec::from_iter(causes));
                self.counts.failed_loads += 1;
                return;
            }
        };
        let canary = self.canary.filter(|_| visit.node == CANARY);
        let host = canary.unwrap_or(self.running);
        self.counts.carried_values += expected.check(&self.releases[host], &visit.read);
        if stamp.is_some() {
            expected.write(&self.releases, host, &visit.written);
            self.counts.canary_writes += usize::from(canary.is_some());
        }
    }
}

#[track_caller]
fn assert_names_a_cause(error: &str, causes: &[String]) {
    let is_named = causes.iter().any(|cause| error.contains(cause));
    assert!(is_named, "none of {causes:?} is in: {error}");
}
