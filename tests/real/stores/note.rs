//! `Note`: a durable server for tests whose nodes run inside the test process.

use noex::prelude::*;

#[derive(Serialize, Deserialize)]
pub(crate) struct Note(String);

#[noex::server(durable, protocol = "note", vis = pub(crate))]
impl Note {
    fn init() -> Self {
        Self(String::new())
    }

    /// Replaces the text of the note, and returns the previous text.
    #[call]
    fn replace(&mut self, text: String) -> String {
        std::mem::replace(&mut self.0, text)
    }
}

pub(crate) async fn start_note(node: &Node, name: &'static str) -> ServerRef<Note> {
    let start = async { Note::start(()).name(name).await.unwrap() };
    noex_core::task::within(node.local(), start).await
}
