//! `Playlist`: knows which track a channel is playing. A restart or a move rewinds it.

use noex::prelude::*;

pub(crate) struct Playlist {
    track: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum PlaylistCall {
    Current { reply: ReplyTo<u64> },
    Next { reply: ReplyTo<u64> },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum PlaylistCast {
    Rewind { tracks: u64 },
}

impl Playlist {
    /// Returns the name under which every node reaches the playlist of `channel`.
    pub(crate) fn name(channel: &str) -> Global<String> {
        Global(format!("playlist/{channel}"))
    }
}

impl GenServer for Playlist {
    type Args = u64;
    type Call = PlaylistCall;
    type Cast = PlaylistCast;

    async fn init(first_track: u64, _cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        Ok(Self { track: first_track })
    }

    async fn handle_call(&mut self, call: PlaylistCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            PlaylistCall::Current { reply } => reply.send(self.track),
            PlaylistCall::Next { reply } => {
                self.track += 1;
                reply.send(self.track);
            }
        }
        Flow::Continue
    }

    async fn handle_cast(&mut self, cast: PlaylistCast, _cx: &mut Context<Self>) -> Flow {
        match cast {
            // This bug lets the demonstration crash a worker.
            PlaylistCast::Rewind { tracks } => {
                self.track = self.track.checked_sub(tracks).expect("rewound too far");
            }
        }
        Flow::Continue
    }
}
