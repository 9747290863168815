//! `Game`: the entity of one match. It ticks, and pushes a view to each player.

use std::time::Duration;

use noex::job::Every;
use noex::prelude::*;

use crate::arena::{Arena, Outcome, Point, Refusal, TICKS_PER_SECOND, Token, View};
use crate::scoreboard::Scoreboard;

/// How long a finished match is kept, for the players that have missed its end.
const RESULT_TIME: Duration = Duration::from_mins(10);

#[derive(Serialize, Deserialize)]
pub(crate) struct Game {
    arena: Arena,
}

#[noex::server(entity, durable, protocol = "game.match")]
impl Game {
    fn init(_id: u64) -> Self {
        Self {
            arena: Arena::default(),
        }
    }

    /// Also runs after a move or a crash.
    #[continue_]
    fn start_ticking(&self, cx: &mut Context<Self>) {
        if self.arena.is_over() {
            return;
        }
        cx.cast_interval(Duration::from_secs(1) / TICKS_PER_SECOND, || GameCast::Tick);
        // After a crash, the connections start the match again. If it has none, this timer does.
        let minute = Every::period(Duration::from_mins(1)).expect("the period is valid");
        cx.repeat("wake", minute).tick();
    }

    /// Creates the match. All other messages have `if_exists`, so they can't revive an ended one.
    #[call]
    fn open(&mut self, token: Token) -> Result<(), Refusal> {
        self.arena.admit(token)
    }

    /// With `uncommitted`, views don't wait for the store, and a crash can undo the last ticks.
    #[connect(uncommitted)]
    fn join(&mut self, token: Token, cx: &mut Context<Self>) -> Result<Frame, Refusal> {
        self.arena.admit(token)?;
        if self.arena.is_over() {
            cx.close_all(); // after this snapshot, which has the result
        }
        Ok(self.frame(token, cx))
    }

    #[presence]
    fn notice_absent(&mut self, cx: &mut Context<Self>) {
        self.arena.begin_grace(&cx.connections());
    }

    #[cast]
    fn steer(&mut self, token: Token, target: Point) {
        self.arena.steer(token, target);
    }

    #[cast]
    fn tick(&mut self, cx: &mut Context<Self>) -> Flow {
        if self.arena.is_over() {
            return Flow::Continue;
        }
        self.arena
            .tick(Point::in_arena(rand::random(), rand::random()));
        for token in cx.connections() {
            cx.push(&token, &self.frame(token, cx));
        }

        if !self.arena.is_over() {
            return Flow::Continue;
        }

        // One commit stores the result and ends the match. Only then do the connections end.
        cx.close_all();
        if let Some(outcome) = self.arena.outcome() {
            cx.deliver(Scoreboard::of(())).record(cx.key(), outcome);
            cx.unschedule("wake");
            cx.schedule("forget", RESULT_TIME).forget();
        } else {
            cx.delete_state();
        }
        Flow::Stop(ExitReason::Normal)
    }

    #[cast]
    fn forget(&self, cx: &mut Context<Self>) {
        cx.delete_state();
    }

    fn frame(&self, token: Token, cx: &Context<Self>) -> Frame {
        Frame {
            node: cx.node().id().name().into(),
            view: self.arena.view(token),
            outcome: self.arena.outcome(),
        }
    }
}

/// Each frame is complete, so a page need not tell a snapshot from a later value.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Frame {
    /// Where the match runs.
    pub(crate) node: String,
    pub(crate) view: View,
    /// It is only final when the match has closed the connection.
    pub(crate) outcome: Option<Outcome>,
}
