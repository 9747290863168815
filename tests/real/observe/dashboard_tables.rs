//! The tables of the dashboard are right and readable in each of its three layouts.

use noex_testkit::Browser;
use serde_json::json;

use crate::nodes::plan::Plan;
use crate::observe::dashboard::{INTERVAL, TOKEN, sign_in};
use crate::observe::observing::Observed;

/// The narrowest window of each layout.
const WIDTHS: [u32; 3] = [375, 701, 1_101];

/// Returns what is wrong with the tables on the page.
const FAULTS: &str = "[...document.querySelectorAll('table')].flatMap((table) => {
    const box = (element) => element.getBoundingClientRect();
    const shown = (row) => [...row.cells].filter((cell) => cell.checkVisibility());
    const places = (row) => shown(row)
        .map((it) => [it.cellIndex, Math.round(box(it).left), Math.round(box(it).right)])
        .join(' ');
    const rows = [...table.rows].filter((row) => row.cells[0].colSpan === 1);
    const faults = [];
    if (box(table).right > Math.min(innerWidth, box(table.parentElement).right) + 1) {
        faults.push(`too wide: ${rows[0].innerText}`);
    }
    for (const row of rows) {
        if (places(row) !== places(rows[0])) faults.push(`wrong headings: ${row.innerText}`);
        if (box(row.cells[0]).width < 70) faults.push(`no room for a name: ${row.innerText}`);
        for (const cell of shown(row).filter((it) => it.scrollWidth > it.clientWidth + 1)) {
            faults.push(`cut off: ${cell.innerText}`);
        }
    }
    return faults;
})";

/// Waits for a row that has `text` in the element `table`, and then checks all tables on the page.
pub(crate) fn check_tables(browser: &Browser, table: &str, text: &str) {
    browser.sees(&format!("{table} tbody tr"), text);
    for width in WIDTHS {
        let size =
            json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false });
        browser.send("Emulation.setDeviceMetricsOverride", &size);
        browser.until(&format!("innerWidth === {width}"));
        assert_eq!(browser.run(FAULTS), json!([]), "{table} at {width} px");
    }
    browser.send("Emulation.clearDeviceMetricsOverride", &json!({}));
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn contract_c103_each_cell_is_whole_and_under_its_heading_at_three_widths() {
    let browser = Browser::start();
    let folder = tempfile::tempdir().unwrap();
    let store = format!("file:{}/data.redb", folder.path().display());
    crate::observe::ledger::write(&store).await;
    let shop = |name, version: &str| {
        Plan::new(name)
            .interval(INTERVAL)
            .variable("TEST_CUSTOMERS", "100")
            .variable("TEST_HOSTS", "2")
            .variable("NOEX_PROGRAM_VERSION", version)
    };
    let a = Observed::start(shop("shop-7d9f8b6c5d-x2k4p", "1.4.0").variable("NOEX_STORE", &store));
    let b = shop("shop-5c6b7d8f9b-q7w9z", "1.5.0-rc.1+9f8e7d6").seed(&a.node.id);
    let _b = Observed::start(b.variable("NOEX_JOIN_TIMEOUT", "20s"));
    for action in ["invoices", "crash-mailer"] {
        let path = format!("/{}/{action}", a.node.id.name());
        assert_eq!(a.request(&path).await, "Ok(())");
    }
    browser.open(&format!("http://localhost:{}", a.port));
    sign_in(&browser, TOKEN);

    check_tables(&browser, ".shares", "1.5.0");
    browser.click(".node.up", "x2k4p");
    check_tables(&browser, ".connections", "q7w9z");
    for (tab, table, text) in [
        ("Processes", ".processes", "payments/shop-"),
        ("Placement", ".holders", "shop-"),
        ("Calls", ".calls", "Payments::charge"),
        ("Store", ".backlog + * + .stored", ""),
        ("Tree", ".tree", "refused the login"),
    ] {
        browser.click("nav a", tab);
        check_tables(&browser, table, text);
    }
    browser.click(".tree a", "payments");
    browser.click(".actions button", "Trace");
    check_tables(&browser, ".messages", "Charge");
    assert_eq!(browser.console.take(), [""; 0]);
}
