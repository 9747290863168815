//! `Draft`: the text that a running job shows to the clients of its owner.
//!
//! The job has the whole text, and the owner a copy that is never stored. So the job sends the text
//! again if the owner has lost it. The owner decides which attempt it listens to.

use std::time::Duration;

use noex_core::CallError;
use noex_core::runtime::{sleep, timeout};
use noex_gen_server::durable::JobId;
use noex_gen_server::{Context, GenServer, HasConnections};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// How often a job without new text asks whether its owner still has the draft. A call that has
/// failed is repeated after the same time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The text that a job has [streamed](super::Job::draft) so far, such as the tokens of an answer.
/// Keep the draft in a `#[serde(skip)]` field of the entity that owns the job.
///
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
///
/// A retry skips finished steps, so their text isn't streamed again. To restore it, return the
/// text from each step, and pass the stored value to `show`.
///
/// To send clients a type of your own, implement `From<Piece>` for it. `draft.add` then
/// converts automatically, but you convert the result of `draft.whole` yourself. If
/// `draft.whole` returns `None`, a client keeps the text that it shows. After the owner has
/// moved or crashed, clients get the text so far about a second after it restarts.
///
/// # Examples
/// ```
/// use std::time::Duration;
///
/// use noex::job::{Draft, Failure, Job, JobId, Piece};
/// use noex::prelude::*;
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Chat {
///     job: Option<JobId>,
///     #[serde(skip)]
///     draft: Draft,
/// }
///
/// #[noex::server(entity, durable, protocol = "chat")]
/// impl Chat {
///     fn init(_id: u64) -> Self {
///         Self::default()
///     }
///
///     #[call]
///     fn ask(&mut self, cx: &mut Context<Self>) {
///         self.job = Some(cx.job().answer());
///     }
///
///     #[job(timeout = Duration::from_secs(60))]
///     async fn answer(job: Job<Self>) -> Result<(), Failure> {
///         let show = job.draft(async |chat, piece| chat.write(piece).if_exists().await);
///         show("one ");
///         show("two");
///         Ok(())
///     }
///
///     #[call]
///     fn write(&mut self, piece: Piece, cx: &mut Context<Self>) -> bool {
///         self.draft.add(self.job, piece, cx)
///     }
///
///     #[connect]
///     fn watch(&self) -> Option<Piece> {
///         self.draft.whole(self.job)
///     }
/// }
/// ```
#[derive(Debug, Clone, Default)]
pub struct Draft(Option<Piece>);

/// A part of a [`Draft`]. If `offset` is 0, the piece replaces all earlier text. Otherwise, a
/// client appends the piece to the text that it already has.
///
/// <span class="stab portability">Requires the `entities` feature (on by default)</span>
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The job that wrote the piece.
    pub job: JobId,
    /// The attempt, and the number of the draft in that attempt.
    round: (u32, u32),
    /// The byte offset of `text` within the draft.
    pub offset: usize,
    /// The text, which can be empty.
    pub text: String,
}

/// What a piece has done to a draft.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    None,
    Added(Piece),
    /// The draft lacks the text before the piece.
    Gap,
}

impl Draft {
    /// Adds `piece` to the draft, and pushes the new text to all connected clients.
    ///
    /// `job` is the ID of the job that is currently writing the draft, or `None` if there is no
    /// such job. The method ignores a piece that comes from another job or from an earlier attempt.
    /// It also ignores text that the draft already has.
    ///
    /// Returns `false` if the text that precedes `piece` is missing from the draft, for example
    /// because the job's owner has restarted. Pass the return value back to the job, which resends
    /// all of its text if it receives `false`.
    #[must_use = "the job needs the result"]
    pub fn add<S>(&mut self, job: Option<JobId>, piece: Piece, cx: &Context<S>) -> bool
    where
        S: GenServer + HasConnections<Value: From<Piece>>,
    {
        if job != Some(piece.job) {
            return true;
        }
        match self.merge(piece) {
            Change::None => true,
            Change::Added(new) => {
                cx.push_all(&new.into());
                true
            }
            Change::Gap => false,
        }
    }

    /// Returns all the text that `job` has written so far, as a single piece. Use it as the
    /// snapshot for a new connection.
    ///
    /// Returns `None` until the job's first piece arrives, and for up to a second after the job's
    /// owner has moved to another node. In that case, a client keeps the text that it is already
    /// showing.
    #[must_use]
    pub fn whole(&self, job: Option<JobId>) -> Option<Piece> {
        let whole = self.0.as_ref().filter(|whole| Some(whole.job) == job);
        whole.cloned()
    }

    fn merge(&mut self, piece: Piece) -> Change {
        match &mut self.0 {
            Some(whole) if whole.job == piece.job && piece.round < whole.round => Change::None,
            Some(whole) if whole.job == piece.job && piece.round == whole.round => {
                whole.append(&piece)
            }
            _ if piece.offset > 0 => Change::Gap,
            _ => {
                self.0 = Some(piece.clone());
                Change::Added(piece)
            }
        }
    }
}

impl Piece {
    pub(super) const fn first(job: JobId, attempt: u32, number: u32) -> Self {
        Self {
            job,
            round: (attempt, number),
            offset: 0,
            text: String::new(),
        }
    }

    /// The two overlap if the reply to an earlier piece was lost.
    fn append(&mut self, piece: &Self) -> Change {
        let offset = self.text.len();
        let Some(known) = offset.checked_sub(piece.offset) else {
            return Change::Gap;
        };
        match piece.text.get(known..) {
            None | Some("") => Change::None,
            Some(new) => {
                self.text.push_str(new);
                Change::Added(Self {
                    offset,
                    text: new.to_owned(),
                    ..*piece
                })
            }
        }
    }
}

/// Keeps the owner's copy of `text` up to date, until the job drops its sender. One call is on its
/// way at a time, so a slow owner gets fewer and longer pieces.
pub(super) async fn send<W, F, R>(first: Piece, mut text: watch::Receiver<String>, write: W)
where
    W: Fn(Piece) -> F,
    F: Future<Output = Result<R, CallError>>,
    R: Into<Option<bool>>,
{
    let mut offset = 0;
    loop {
        let is_last = text.has_changed().is_err();
        let rest = text.borrow_and_update()[offset..].to_owned();
        if is_last && rest.is_empty() {
            return;
        }

        let end = offset + rest.len();
        let piece = Piece {
            offset,
            text: rest,
            ..first
        };
        let is_complete = write(piece).await.ok().and_then(Into::into);
        match is_complete {
            Some(false) if offset > 0 => offset = 0,
            // The result of the job has the whole text, so the last piece may be lost.
            _ if is_last => return,
            Some(true) => {
                offset = end;
                let _is_silent = timeout(CHECK_INTERVAL, text.changed()).await;
            }
            Some(false) | None => sleep(CHECK_INTERVAL).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOB: JobId = JobId::from_bytes([1; 16]);

    fn piece(round: (u32, u32), offset: usize, text: &str) -> Piece {
        Piece {
            job: JOB,
            round,
            offset,
            text: text.into(),
        }
    }

    fn draft_of(whole: Piece) -> Draft {
        Draft(Some(whole))
    }

    #[test]
    fn contract_c94_only_the_new_part_of_a_repeated_piece_is_shown() {
        let mut draft = draft_of(piece((1, 0), 0, "žl"));

        let change = draft.merge(piece((1, 0), 2, "luť"));
        assert_eq!(change, Change::Added(piece((1, 0), 3, "uť")));
        for late in [piece((1, 0), 0, "ž"), piece((1, 0), 2, "luť")] {
            assert_eq!(draft.merge(late), Change::None);
        }
        assert_eq!(draft.whole(Some(JOB)), Some(piece((1, 0), 0, "žluť")));
    }

    #[test]
    fn a_piece_after_missing_text_is_refused() {
        let other_attempt = draft_of(piece((1, 0), 0, "abc"));
        let shorter = draft_of(piece((2, 0), 0, "a"));
        for mut draft in [Draft::default(), other_attempt, shorter] {
            assert_eq!(draft.merge(piece((2, 0), 3, "")), Change::Gap);
        }
    }

    #[test]
    fn a_later_draft_replaces_the_text_and_an_earlier_one_is_ignored() {
        let mut draft = draft_of(piece((1, 0), 0, "first"));
        for round in [(1, 1), (2, 0)] {
            let new = piece(round, 0, "");
            assert_eq!(draft.merge(new.clone()), Change::Added(new));
        }

        assert_eq!(draft.merge(piece((1, 1), 0, "late")), Change::None);
        assert_eq!(draft.whole(Some(JOB)), Some(piece((2, 0), 0, "")));
        assert_eq!(draft.whole(None), None);
    }
}
