//! `Encoder`: fetches one track after another from its channel's playlist, across nodes.

use std::time::Duration;

use noex::prelude::*;

use crate::playlist::{Playlist, PlaylistCall};

const TRACK_LENGTH: Duration = Duration::from_millis(500);

pub(crate) struct Encoder {
    channel: String,
    tracks: u64,
}

// Lets a supervisor on another node start an encoder on this one.
noex::supervisor::register_server!(Encoder);

#[derive(Serialize, Deserialize)]
pub(crate) enum EncoderCall {
    CountTracks { reply: ReplyTo<u64> },
}

struct TrackEnded;

impl GenServer for Encoder {
    type Args = String;
    type Call = EncoderCall;
    type Cast = ();

    async fn init(channel: String, cx: &mut Context<Self>) -> Result<Self, ExitReason> {
        cx.send_interval(TRACK_LENGTH, || TrackEnded);
        Ok(Self { channel, tracks: 0 })
    }

    async fn handle_call(&mut self, call: EncoderCall, _cx: &mut Context<Self>) -> Flow {
        match call {
            EncoderCall::CountTracks { reply } => reply.send(self.tracks),
        }
        Flow::Continue
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Flow {
        match info {
            Info::Other(value) if value.is::<TrackEnded>() => {
                // There is no retry here: after an error, the supervisor starts a new encoder.
                let result = self.encode_next().await;
                cx.stop_on_error(result)
            }
            _ => Flow::Continue,
        }
    }
}

impl Encoder {
    async fn encode_next(&mut self) -> Result<(), CallError> {
        let playlist = Playlist::name(&self.channel);
        let track = Playlist::call(playlist, |reply| PlaylistCall::Next { reply }).await?;
        tracing::debug!(channel = self.channel, track, "encoding");
        self.tracks += 1;
        Ok(())
    }
}
