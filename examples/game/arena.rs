//! Pure: the rules of the game, and what each player can see.

use serde::{Deserialize, Serialize};

pub(crate) const TICKS_PER_SECOND: u32 = 20;
/// Grace is counted in ticks, so it does not pass while the match itself is down.
const GRACE_TICKS: u32 = 30 * TICKS_PER_SECOND;
const WINNING_SCORE: u32 = 10;
const COINS_MAX: usize = 12;

// page.html has the first three of these lengths too.
const WIDTH: f64 = 160.0;
const HEIGHT: f64 = 100.0;
const SIGHT: f64 = 35.0;
const REACH: f64 = 4.0;
const STEP: f64 = 1.5;

/// Where the players begin. A player's index is its *seat*, which the page shows as a colour.
const STARTS: [Point; 4] = [
    Point::in_arena(0.25, 0.3),
    Point::in_arena(0.75, 0.7),
    Point::in_arena(0.75, 0.3),
    Point::in_arena(0.25, 0.7),
];

/// The secret with which a player returns to its seat. No view contains it.
pub(crate) type Token = u64;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Arena {
    players: Vec<Player>,
    coins: Vec<Point>,
}

impl Arena {
    /// Seats a new player, or ends the grace of a known one.
    pub(crate) fn admit(&mut self, token: Token) -> Result<(), Refusal> {
        if self.is_over() {
            // Each player may still see the result.
            return match self.seat(token) {
                Some(_) => Ok(()),
                None => Err(Refusal::Over),
            };
        }
        if let Some(seat) = self.seat(token) {
            if self.players[seat].is_out() {
                return Err(Refusal::TooLate);
            }
            self.players[seat].grace_ticks = None;
            return Ok(());
        }

        let start = *STARTS.get(self.players.len()).ok_or(Refusal::Full)?;
        self.players.push(Player {
            token,
            position: start,
            target: start,
            score: 0,
            grace_ticks: None,
        });
        Ok(())
    }

    /// Begins the grace of each player that is not connected, unless it has already begun.
    pub(crate) fn begin_grace(&mut self, connected: &[Token]) {
        for player in &mut self.players {
            if !connected.contains(&player.token) && player.grace_ticks.is_none() {
                player.grace_ticks = Some(GRACE_TICKS);
            }
        }
    }

    pub(crate) fn steer(&mut self, token: Token, target: Point) {
        if let Some(seat) = self.seat(token) {
            self.players[seat].target = Point {
                x: target.x.clamp(0.0, WIDTH),
                y: target.y.clamp(0.0, HEIGHT),
            };
        }
    }

    /// Moves the players. If a coin is missing, it appears at `random_point`.
    pub(crate) fn tick(&mut self, random_point: Point) {
        if self.has_begun() && self.coins.len() < COINS_MAX {
            self.coins.push(random_point);
        }
        for player in &mut self.players {
            if let Some(ticks) = &mut player.grace_ticks {
                *ticks = ticks.saturating_sub(1);
                continue;
            }
            player.position = player.position.step_towards(player.target);
            let is_reached = |coin: &Point| coin.distance(player.position) <= REACH;
            if let Some(index) = self.coins.iter().position(is_reached) {
                self.coins.swap_remove(index);
                player.score += 1;
            }
        }
    }

    /// Leaves out what is in the dark, so that a changed page can't show it either.
    pub(crate) fn view(&self, token: Token) -> View {
        let seat = self.seat(token).expect("only admitted players connect");
        let is_visible = |point: &Point| point.distance(self.players[seat].position) <= SIGHT;
        let players = self.players.iter().map(|player| PlayerView {
            position: Some(player.position).filter(is_visible),
            score: player.score,
            grace_seconds: player
                .grace_ticks
                .map(|ticks| ticks.div_ceil(TICKS_PER_SECOND)),
        });
        View {
            seat,
            players: players.collect(),
            coins: self.coins.iter().copied().filter(is_visible).collect(),
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        let is_abandoned = !self.players.is_empty() && self.players.iter().all(Player::is_out);
        is_abandoned || self.outcome().is_some()
    }

    /// A player wins with enough coins, or as the last one left.
    pub(crate) fn outcome(&self) -> Option<Outcome> {
        let remaining = self.players.iter().filter(|player| !player.is_out());
        let is_one_left = self.has_begun() && remaining.count() == 1;
        let has_won =
            |player: &Player| player.score >= WINNING_SCORE || (is_one_left && !player.is_out());
        Some(Outcome {
            winner: self.players.iter().position(has_won)?,
            scores: self.players.iter().map(|player| player.score).collect(),
        })
    }

    fn has_begun(&self) -> bool {
        self.players.len() >= 2
    }

    fn seat(&self, token: Token) -> Option<usize> {
        self.players.iter().position(|player| player.token == token)
    }
}

#[derive(Debug, PartialEq, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("This match is full")]
    Full,
    #[error("You were away for too long")]
    TooLate,
    #[error("This match is over")]
    Over,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) seat: usize,
    pub(crate) players: Vec<PlayerView>,
    pub(crate) coins: Vec<Point>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PlayerView {
    pub(crate) position: Option<Point>,
    pub(crate) score: u32,
    pub(crate) grace_seconds: Option<u32>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) winner: usize,
    pub(crate) scores: Vec<u32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Point {
    x: f64,
    y: f64,
}

impl Point {
    /// Takes shares of the width and the height, from 0 to 1.
    pub(crate) const fn in_arena(x: f64, y: f64) -> Self {
        Self {
            x: x * WIDTH,
            y: y * HEIGHT,
        }
    }

    fn step_towards(self, target: Self) -> Self {
        let distance = self.distance(target);
        if distance <= STEP {
            return target;
        }
        Self {
            x: self.x + (target.x - self.x) * STEP / distance,
            y: self.y + (target.y - self.y) * STEP / distance,
        }
    }

    fn distance(self, other: Self) -> f64 {
        (self.x - other.x).hypot(self.y - other.y)
    }
}

#[derive(Serialize, Deserialize)]
struct Player {
    token: Token,
    position: Point,
    target: Point,
    score: u32,
    /// The time that is left to return, while the player is not connected.
    grace_ticks: Option<u32>,
}

impl Player {
    fn is_out(&self) -> bool {
        self.grace_ticks == Some(0)
    }
}
