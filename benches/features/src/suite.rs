//! What a row consists of, and the helpers that rows share.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, try_join_all};
use noex::Node;
use tokio::task::coop::unconstrained;

use crate::{Outcome, arg, peer};

/// A timeout that ends after the runner's.
pub const LONG: Duration = Duration::from_secs(3_600);

/// Takes the size of the input, prepares, and then works in a loop over `clock::rounds`.
type Work = Rc<dyn Fn(u64) -> LocalBoxFuture<'static, Outcome>>;

fn boxed(work: impl AsyncFn(u64) -> Outcome + Copy + 'static) -> Work {
    Rc::new(move |size| Box::pin(async move { work(size).await }))
}

/// What runs before a row begins.
#[derive(Clone, Copy)]
pub enum Setting {
    Nothing,
    Node,
    /// A node with an empty file as its store.
    Store,
    /// A node that is connected to the [`peer`].
    Cluster,
}

/// Another way to do the work of a row. Rows that share a name also share its measurements.
#[derive(Clone)]
pub struct Baseline {
    pub name: &'static str,
    work: Work,
}

impl Baseline {
    pub fn new(name: &'static str, work: impl AsyncFn(u64) -> Outcome + Copy + 'static) -> Self {
        let work = boxed(work);
        Self { name, work }
    }
}

pub struct Row {
    pub name: String,
    pub small: u64,
    /// What the size counts.
    pub input: &'static str,
    pub baseline: Baseline,
    setting: Setting,
    work: Work,
}

impl Row {
    pub fn sizes(&self) -> [u64; 2] {
        [self.small, 100 * self.small]
    }

    pub async fn measure(self, is_baseline: bool, size: u64) -> Outcome {
        let folder = scratch_folder()?;
        let _node = match self.setting {
            Setting::Nothing => None,
            Setting::Node => Some(Node::start_local().await),
            Setting::Store => Some(node_with_store(&folder.path().join("store")).await?),
            Setting::Cluster => Some(peer::connect().await?),
        };
        if is_baseline {
            (self.baseline.work)(size).await
        } else {
            (self.work)(size).await
        }
    }
}

pub struct Suite {
    subject: &'static str,
    setting: Setting,
    rows: Vec<Row>,
}

impl Suite {
    pub fn new() -> Self {
        Self {
            subject: "",
            setting: Setting::Nothing,
            rows: Vec::new(),
        }
    }

    /// Applies to the rows that follow.
    pub fn subject(&mut self, subject: &'static str, setting: Setting) {
        self.subject = subject;
        self.setting = setting;
    }

    /// Adds a row, and returns it as a baseline for others. `input` is the small size and what it
    /// counts. The cost of a unit of `work` should not grow with that size.
    pub fn row(
        &mut self,
        name: &'static str,
        input: (u64, &'static str),
        baseline: &Baseline,
        work: impl AsyncFn(u64) -> Outcome + Copy + 'static,
    ) -> Baseline {
        let name = format!("{}: {name}", self.subject);
        let work = boxed(work);
        self.rows.push(Row {
            name: name.clone(),
            small: input.0,
            input: input.1,
            baseline: baseline.clone(),
            setting: self.setting,
            work: Rc::clone(&work),
        });
        let name = name.leak();
        Baseline { name, work }
    }

    pub fn into_rows(self) -> Vec<Row> {
        self.rows
    }
}

/// Returns the folder that all measurements of a run share. The runner removes it.
pub fn run_folder() -> Option<PathBuf> {
    arg("--folder").map(PathBuf::from)
}

pub fn scratch_folder() -> Outcome<tempfile::TempDir> {
    let parent = run_folder().unwrap_or_else(std::env::temp_dir);
    Ok(tempfile::tempdir_in(parent)?)
}

pub async fn node_with_store(file: &Path) -> Outcome<Node> {
    let node = Node::start_local().await;
    node.open_store(&format!("file:{}", file.display())).await?;
    Ok(node)
}

/// Fails the row unless its work has had the expected result.
pub fn check<T: PartialEq + Debug>(actual: T, expected: T) -> Outcome {
    if actual == expected {
        Ok(())
    } else {
        Err(format!("expected {expected:?}, found {actual:?}").into())
    }
}

/// Runs `work` for the numbers below `count` concurrently.
pub async fn all<T, E, F>(count: u64, mut work: impl FnMut(u64) -> F) -> Result<Vec<T>, E>
where
    F: IntoFuture<Output = Result<T, E>>,
{
    let futures = (0..count).map(|number| work(number).into_future());
    // Once tokio's budget is spent, `try_join_all` polls all other futures in vain.
    unconstrained(try_join_all(futures)).await
}
