//! `Browser`: a headless Chromium, driven by the DevTools protocol through a pipe.

use std::cell::RefCell;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::process::Process;
use crate::program::run;

/// How long to wait for a change of the page.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Chromium reads commands from file descriptor 3, and answers on 4.
const COMMAND: &str = r#"exec chromium "$@" --headless --remote-debugging-pipe --disable-gpu \
    --disable-quic --no-first-run --disable-background-networking --disable-component-update \
    --disable-sync --window-size=1440,900 3<&0 4>&1 >/dev/null 2>&1"#;

/// Functions for the scripts of the tests.
const HELPERS: &str = "
    window.pick = (selector, text) =>
        [...document.querySelectorAll(selector)].find((node) => node.textContent.includes(text));
    window.until = async (condition, deadline) => {
        while (!(await condition())) {
            if (Date.now() > deadline) throw document.body.innerText;
            await new Promise((resolve) => setTimeout(resolve, 100));
        }
    };";

/// A browser with one tab. Dropping this kills it.
#[derive(Debug)]
pub struct Browser {
    process: Process,
    messages: Receiver<Value>,
    session: Option<Value>,
    /// The entries of the console.
    pub console: RefCell<Vec<String>>,
    _profile: TempDir,
}

impl Browser {
    /// Starts Chromium with an empty profile.
    pub fn start() -> Self {
        run(Command::new("chromium").arg("--version"));

        let profile = TempDir::new().unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", COMMAND, "sh"]).process_group(0);
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        if geteuid().is_root() {
            command.arg("--no-sandbox");
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::spawn_with_own_stdout(&mut command);

        let output = BufReader::new(process.take_stdout());
        let (tx, messages) = channel();
        std::thread::spawn(move || {
            for bytes in output.split(0) {
                let message = serde_json::from_slice(&bytes.ok()?).ok()?;
                tx.send(message).ok()?;
            }
            Some(())
        });

        let mut browser = Self {
            process,
            messages,
            session: None,
            console: RefCell::default(),
            _profile: profile,
        };

        let mut target = browser.send("Target.createTarget", &json!({ "url": "about:blank" }));
        target["flatten"] = true.into();
        browser.session = Some(browser.send("Target.attachToTarget", &target)["sessionId"].take());
        for method in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.send(method, &json!({}));
        }
        browser.send(
            "Page.addScriptToEvaluateOnNewDocument",
            &json!({ "source": HELPERS }),
        );
        browser
    }

    /// Loads a page.
    pub fn open(&self, url: &str) {
        self.send("Page.navigate", &json!({ "url": url }));
    }

    /// Waits until an element has this text.
    pub fn sees(&self, selector: &str, text: &str) {
        self.until(&format!("pick({selector:?}, {text:?})"));
    }

    /// Waits until an element has this text, and clicks it.
    pub fn click(&self, selector: &str, text: &str) {
        self.until(&format!(
            "[pick({selector:?}, {text:?})].some((node) => node && !node.click())"
        ));
    }

    /// Presses a key, such as `j` or `Enter`.
    pub fn press(&self, key: &str) {
        let (text, code) = match key {
            "Enter" => ("\r", 13),
            "Escape" => ("", 27),
            letter => (letter, 0),
        };
        let event =
            json!({ "type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code });
        self.send("Input.dispatchKeyEvent", &event);
    }

    /// Types a text into the element that has the focus.
    pub fn write(&self, text: &str) {
        self.send("Input.insertText", &json!({ "text": text }));
    }

    /// Waits until a JavaScript expression is true.
    pub fn until(&self, condition: &str) {
        self.run(&format!(
            "until(async () => {condition}, Date.now() + {})",
            TIMEOUT.as_millis()
        ));
    }

    /// Evaluates a JavaScript expression, and returns its value.
    pub fn run(&self, script: &str) -> Value {
        let parameters =
            json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        let mut answer = self.send("Runtime.evaluate", &parameters);
        let error = &answer["exceptionDetails"];
        assert!(error.is_null(), "{script}\n{error}\n{:?}", self.console);
        answer["result"]["value"].take()
    }

    /// Calls a method of the DevTools protocol, and returns its result.
    pub fn send(&self, method: &str, parameters: &Value) -> Value {
        let mut command = json!({ "id": 1, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        self.process.write(&format!("{command}\0")).unwrap();
        loop {
            let mut message = self.messages.recv_timeout(2 * TIMEOUT).expect(method);
            assert!(message["error"].is_null(), "{command}: {message}");
            match message["method"].as_str() {
                None => return message["result"].take(),
                Some("Log.entryAdded" | "Runtime.exceptionThrown" | "Runtime.consoleAPICalled")
                    if message["params"]["entry"]["level"] != "verbose" =>
                {
                    self.console.borrow_mut().push(message.to_string());
                }
                Some(_) => {}
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let group = Pid::from_raw(self.process.pid().cast_signed()).unwrap();
        // This fails if the browser has crashed.
        let _ended = kill_process_group(group, Signal::KILL);
    }
}
