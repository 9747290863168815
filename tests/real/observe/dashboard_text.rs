//! The text of users can't change the text around it, on the page or in a terminal.

use noex_testkit::Browser;

use crate::observe::dashboard::{TOKEN, shop, sign_in, status};

/// How the page shows `CONTROLS` of `observed_shop.rs`.
const REVEALED: &str = r"evil\u{202e}\n\u{1b}[2J\u{200f}\u{2028}\u{2067}";

/// Whether the page has no control in its text, its tooltips, its labels or its title.
const IS_CLEAN: &str = r"[
    document.title,
    ...[...document.querySelectorAll('body *')].flatMap((it) => [
        it.title,
        it.ariaLabel,
        ...[...it.childNodes].map(({ data }) =>
            it.closest('pre') ? data?.replace(/\n/g, '') : data),
    ]),
].every((it) => !/[\p{Cc}\u200f\u2028\u202e]|evil.*\u2067/u.test(it ?? ''))";

/// Returns where `word` begins on the screen.
const LEFT: &str = "window.left = (element, word) => {
    const texts = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    while (texts.nextNode() && !texts.currentNode.data.includes(word));
    const [range, start] = [new Range(), texts.currentNode.data.indexOf(word)];
    range.setStart(texts.currentNode, start);
    range.setEnd(texts.currentNode, start + word.length);
    return range.getBoundingClientRect().left;
}";

#[tokio::test]
#[ignore = "needs Chromium, and `cargo build -p noex-cli`"]
async fn contract_c72_names_and_reasons_stay_text_on_the_page_and_in_a_terminal() {
    let browser = Browser::start();
    let a = shop("a", 1, None);
    assert_eq!(a.request("/a/odd-texts").await, "Ok(())");
    browser.open(&format!("http://localhost:{}", a.port));
    sign_in(&browser, TOKEN);
    browser.sees(".problem h3", &format!("{REVEALED} is suspended"));
    browser.sees(".problem h3", "\u{5d0}\u{5d1}/77 is suspended");
    browser.run(LEFT);
    browser.until(
        "[pick('.problem h3', '/77')].every((it) =>
            left(it, '\u{5d0}\u{5d1}') < left(it, '77') && left(it, '77') < left(it, 'is'))",
    );
    browser.until(IS_CLEAN);
    for (key, selector) in [("3", ".tree td[title]"), ("6", ".events dd"), ("2", "td a")] {
        browser.press(key);
        browser.sees(selector, "evil");
        browser.until(IS_CLEAN);
    }
    browser.click(".processes a", REVEALED);
    browser.sees(".panel h2", REVEALED);
    browser.until(r"pick('.panel pre', 'evil')?.textContent.includes('\n')");
    browser.until(IS_CLEAN);
    assert_eq!(browser.console.take(), [""; 0]);

    let port = a.port.to_string();
    let text = status(&[&port], &[]).1;
    let json = status(&["--json", &port], &[]).1;
    assert!(text.contains("evil? ?[2J??? is suspended"), "{text}");
    assert!(json.contains(r"evil?\n?[2J??? is suspended"), "{json}");
}
