//! The dashboard and `noex status` behind nginx, with TLS, a password and a prefix.

use noex_testkit::{Browser, eventually, free_port};
use serde_json::json;

use crate::nodes::plan::Plan;
use crate::observe::dashboard::{TOKEN, sign_in, status};
use crate::observe::nginx::{Nginx, PASSWORD};
use crate::observe::observing::Observed;

/// Makes nginx pass the password on, and keep each response until it is complete.
const BUFFERING: (&str, &str) = (
    r#"proxy_set_header Authorization "";"#,
    "proxy_ignore_headers X-Accel-Buffering; proxy_buffer_size 1m; proxy_buffers 4 1m;",
);

fn node() -> Observed {
    Observed::start(Plan::new("a"))
}

/// Signs in, and waits until the page has shown two moments.
fn open(browser: &Browser, nginx: &Nginx) {
    browser.open(&format!("{}/", nginx.url()));
    browser.until(&format!("location.port == {}", nginx.port));
    sign_in(browser, TOKEN);
    browser.sees(".verdict", "1 of 1");
    let time = browser.run("pick('.clock strong', '').textContent");
    browser.until(&format!("pick('.clock strong', '').textContent != {time}"));
    browser.until("!pick('.banner', '')");
}

#[tokio::test]
#[ignore = "needs Chromium and nginx"]
async fn contract_c72_the_page_works_behind_a_proxy_with_a_password_also_if_it_buffers() {
    let browser = Browser::start();
    let a = node();
    let ignore = json!({ "ignore": true });
    browser.send("Security.setIgnoreCertificateErrors", &ignore);
    let nginx = Nginx::start(a.port, &[]).await;
    open(&browser, &nginx);
    browser.press("3");
    browser.click(".tree a", "till");
    browser.click(".actions button", "Trace");
    browser.sees(".actions button", "End trace");
    assert_eq!(browser.console.take(), [""; 0]);

    // A refused token does not make the browser forget the password.
    browser.run("sessionStorage.setItem('token', 'of-an-earlier-run')");
    browser.press("1");
    sign_in(&browser, TOKEN);
    browser.sees(".verdict", "1 of 1");

    let buffering = Nginx::start(a.port, &[BUFFERING]).await;
    open(&browser, &buffering);
    let has_polled = async || buffering.served("/noex/api/moment") >= 2;
    eventually("the page has polled", has_polled).await;
    drop(a);
    browser.sees(".banner", "does not answer");
}

#[tokio::test]
#[ignore = "needs nginx, and `cargo build -p noex-cli`"]
async fn contract_c72_status_works_behind_a_proxy_and_its_errors_have_no_secrets() {
    let a = node();
    let nginx = Nginx::start(a.port, &[]).await;
    let url = nginx.url();
    let ca = nginx.file("ca.pem");
    let run = |url: &str, token: &str, ca: &str| {
        let variables = [("NOEX_HTTP_TOKEN", token), ("SSL_CERT_FILE", ca)];
        let (code, text) = status(&[url], &variables);
        let lower = text.to_lowercase();
        assert!(!lower.contains("hunter") && !text.contains(token), "{text}");
        (code, text)
    };
    let works = |url: &str, ca: &str| run(url, TOKEN, ca).1.contains("1 of 1 nodes up");
    eventually("it has a report", async || works(&url, &ca)).await;
    assert!(works(&format!("{url}/#/tree?only={}", a.node.id), &ca));

    // With a filter of the content, nginx sends it in chunks.
    let filter = "sub_filter_types *; sub_filter no-such-text x; auth_basic \"";
    let chunked = Nginx::start(a.port, &[("auth_basic \"", filter)]).await;
    assert!(works(&chunked.url(), &chunked.file("ca.pem")));

    let fails = |(code, text): (i32, String), hint: &str| {
        assert!(code == 2 && text.contains(hint), "{hint}: {text}");
    };
    fails(run(&url, "another-token-of-tests", &ca), "NOEX_HTTP_TOKEN");
    fails(run(&url, TOKEN, &nginx.file("other.pem")), "UnknownIssuer");
    fails(run(&url, TOKEN, &nginx.file("users")), "no certificates");
    let port = format!(":{}", nginx.port);
    let closed = format!(":{}", free_port());
    for (old, new, hint) in [
        ("ann:", "bob:", "user and password"),
        ("localhost", "127.0.0.1", "not valid for name"),
        ("/noex", "/other", "status 404"),
        ("https", "http", "needs https://"),
        (&port, &closed, "no answer from https://localhost"),
        ("https", "ftp", "address is not valid"),
        ("%2F", "/", "address is not valid"),
        ("%2F", "#", "address is not valid"),
    ] {
        fails(run(&url.replacen(old, new, 1), TOKEN, &ca), hint);
    }
    // The beginning of this password looks like a port.
    let ambiguous = format!("https://localhost{closed}/{PASSWORD}@localhost{port}");
    fails(run(&ambiguous, TOKEN, &ca), "address is not valid");
    drop(a);
    fails(run(&url, TOKEN, &ca), "no answer from the node");
}
