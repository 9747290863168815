//! `Browser`: a headless Chromium, driven by the DevTools protocol through a pipe.

use std::cell::RefCell;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::TIMEOUT;

/// Chromium reads commands from file descriptor 3, and answers on 4.
const COMMAND: &str = r#"exec chromium "$@" --headless --remote-debugging-pipe --disable-gpu \
    --disable-quic --no-first-run --disable-background-networking --disable-component-update \
    --disable-sync --window-size=1440,900 3<&0 4>&1 >/dev/null 2>&1"#;

/// Functions for the scripts of the tests.
const HELPERS: &str = "
    window.pick = (selector, text) =>
        [...document.querySelectorAll(selector)].find((it) => it.textContent.includes(text));
    window.until = async (condition, deadline) => {
        while (!(await condition())) {
            if (Date.now() > deadline) throw document.body.innerText;
            await new Promise((resolve) => setTimeout(resolve, 100));
        }
    };";

/// A browser with one tab. Dropping this kills it.
pub(crate) struct Browser {
    child: Child,
    messages: Receiver<Value>,
    session: Option<Value>,
    /// The entries of the console.
    pub(crate) console: RefCell<Vec<String>>,
    _profile: TempDir,
}

impl Browser {
    pub(crate) fn start() -> Self {
        let version = Command::new("chromium").arg("--version").output();
        version.expect("this test needs the program chromium");
        let profile = TempDir::new().unwrap();
        let mut child = Command::new("sh")
            .args(["-c", COMMAND, "sh"])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .args(geteuid().is_root().then_some("--no-sandbox"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).split(0);
        let mut output = output.map_while(|it| serde_json::from_slice(&it.ok()?).ok());
        let (tx, messages) = channel();
        std::thread::spawn(move || output.all(|it| tx.send(it).is_ok()));
        let mut browser = Self {
            child,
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

    pub(crate) fn open(&self, url: &str) {
        self.send("Page.navigate", &json!({ "url": url }));
    }

    /// Waits until an element has this text.
    pub(crate) fn sees(&self, selector: &str, text: &str) {
        self.until(&format!("pick({selector:?}, {text:?})"));
    }

    /// Waits until an element has this text, and clicks it.
    pub(crate) fn click(&self, selector: &str, text: &str) {
        self.until(&format!(
            "[pick({selector:?}, {text:?})].some((it) => it && !it.click())"
        ));
    }

    /// Presses a key, such as `j` or `Enter`.
    pub(crate) fn press(&self, key: &str) {
        let (text, code) = match key {
            "Enter" => ("\r", 13),
            "Escape" => ("", 27),
            letter => (letter, 0),
        };
        let event =
            json!({ "type": "keyDown", "key": key, "text": text, "windowsVirtualKeyCode": code });
        self.send("Input.dispatchKeyEvent", &event);
    }

    pub(crate) fn write(&self, text: &str) {
        self.send("Input.insertText", &json!({ "text": text }));
    }

    /// Waits until a JavaScript expression is true.
    pub(crate) fn until(&self, condition: &str) {
        self.run(&format!(
            "until(async () => {condition}, Date.now() + {})",
            TIMEOUT.as_millis()
        ));
    }

    pub(crate) fn run(&self, script: &str) -> Value {
        let parameters =
            json!({ "expression": script, "awaitPromise": true, "returnByValue": true });
        let mut answer = self.send("Runtime.evaluate", &parameters);
        let error = &answer["exceptionDetails"];
        assert!(error.is_null(), "{script}\n{error}\n{:?}", self.console);
        answer["result"]["value"].take()
    }

    pub(crate) fn send(&self, method: &str, parameters: &Value) -> Value {
        let mut command = json!({ "id": 1, "method": method, "params": parameters });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        write!(self.child.stdin.as_ref().unwrap(), "{command}\0").unwrap();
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
        // This fails if the browser has crashed.
        let _ended = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        drop(self.child.wait());
    }
}
