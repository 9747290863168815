//! `noex top`: connects a [`Screen`] to the terminal and to a node.
//!
//! Key presses and responses from the node are read on separate threads, so that a frozen node does
//! not block keyboard input. The threads run until the program exits.

use std::error::Error;
use std::io::{IsTerminal, stdin, stdout};
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};
use std::thread;
use std::time::Duration;

use ratatui::Terminal;
use ratatui::backend::TermionBackend;
use ratatui::termion::event::Key;
use ratatui::termion::input::TermRead;
use ratatui::termion::raw::IntoRawMode;
use ratatui::termion::screen::IntoAlternateScreen;

use crate::client::{Client, escape};
use crate::moment::Lookup;
use crate::screen::{Answer, Page, Query, Screen};

const FETCH_INTERVAL: Duration = Duration::from_secs(1);

/// The screen is redrawn at least this often, so that it adapts when the terminal is resized.
const DRAW_INTERVAL: Duration = Duration::from_millis(250);

enum Input {
    Key(Key),
    Answer(Query, Box<Answer>),
}

pub(crate) fn run(client: Client) -> Result<(), Box<dyn Error>> {
    if !stdin().is_terminal() || !stdout().is_terminal() {
        return Err("`top` needs a terminal; in a script, use `noex status --json`".into());
    }
    let moment = client.fetch::<Option<_>>("moment")?;
    let mut screen = Screen::new(moment.ok_or("the node is still starting")?);
    // Dropping `terminal`, which owns `output`, restores the terminal's original mode and screen,
    // even after an error or a panic.
    let output = stdout().into_raw_mode()?.into_alternate_screen()?;
    let mut terminal = Terminal::new(TermionBackend::new(output))?;

    let (tx, inputs) = sync_channel(1);
    // This channel can be unbounded: each key press adds at most one query, and the channel is
    // drained after each fetch.
    let (queries, rx) = channel();
    let keys = tx.clone();
    thread::spawn(move || read_keys(&keys));
    thread::spawn(move || poll(&client, &rx, &tx));
    loop {
        terminal.draw(|frame| screen.draw(frame))?;
        let before = screen.query.clone();
        match inputs.recv_timeout(DRAW_INTERVAL) {
            Ok(Input::Key(Key::Char('q') | Key::Ctrl('c'))) => return Ok(()),
            Ok(Input::Key(key)) => screen.handle_key(key),
            Ok(Input::Answer(query, answer)) if query == before => screen.handle_answer(*answer),
            Ok(Input::Answer(..)) | Err(_) => {}
        }
        if screen.query != before {
            queries.send(screen.query.clone())?;
        }
    }
}

fn read_keys(inputs: &SyncSender<Input>) {
    // Add a final `q` when standard input ends, so that the program quits if its terminal is
    // closed.
    for key in stdin().keys().map_while(Result::ok).chain([Key::Char('q')]) {
        if inputs.send(Input::Key(key)).is_err() {
            return;
        }
    }
}

fn poll(client: &Client, queries: &Receiver<Query>, inputs: &SyncSender<Input>) {
    let mut query = Query::default();
    let mut pause = FETCH_INTERVAL;
    loop {
        if let Ok(newer) = queries.recv_timeout(pause) {
            query = newer;
        }
        while let Ok(newer) = queries.try_recv() {
            query = newer;
        }
        let answer = fetch(client, &query);
        pause = match &answer {
            Ok((_, Some(Lookup::Running(inspection)))) => Duration::from_millis(inspection.refresh),
            _ => FETCH_INTERVAL,
        };
        if inputs
            .send(Input::Answer(query.clone(), Box::new(answer)))
            .is_err()
        {
            return;
        }
    }
}

fn fetch(client: &Client, query: &Query) -> Answer {
    let view = match query.page {
        Page::Nodes => "status",
        Page::Processes => "processes",
        Page::Tree => "tree",
    };
    let route = match &query.node {
        Some(node) => format!("moment?view={view}&node={}", escape(node)),
        None => format!("moment?view={view}"),
    };
    let moment = client.fetch(&route)?;
    let lookup = match &query.pid {
        Some(pid) => Some(client.fetch(&format!("process?pid={}", escape(pid)))?),
        None => None,
    };
    Ok((moment, lookup))
}
