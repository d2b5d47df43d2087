//! The page of a run, as a browser renders it.

use std::fs;
use std::process::Command;

use serde_json::Value;

use crate::{run, stored, temp_dir};

/// Writes what the browser made of the page into the title of the document around it. The page itself forbids scripts, so the test removes
/// that rule from a copy.
const PROBE: &str = "<script>
const root = document.documentElement;
const styles = getComputedStyle(document.body);
const isVisible = element => element.checkVisibility();
parent.document.title = JSON.stringify({
    width_px: innerWidth,
    overflow_px: root.scrollWidth - root.clientWidth,
    height_px: root.scrollHeight,
    charts: [...document.querySelectorAll('svg')].filter(isVisible).length,
    rows: document.querySelectorAll('tr').length,
    is_dark: styles.backgroundColor === 'rgb(13, 17, 23)',
    errors: document.querySelectorAll('parsererror').length,
});
</script></body>";

/// Opens the page in a frame of this width, and returns what the probe found. Windows cannot be as narrow as a phone.
fn render(page: &str, width_px: u32, is_dark: bool) -> Value {
    let dir = temp_dir();
    let frame = format!(
        "<!DOCTYPE html><title></title><style>iframe{{color-scheme:light dark;border:0;width:{width_px}px;height:900px}}</style>\
         <meta name=\"color-scheme\" content=\"light dark\"><iframe srcdoc=\"{}\"></iframe>",
        page.replace('&', "&amp;").replace('"', "&quot;")
    );
    let path = dir.path().join("frame.html");
    fs::write(&path, frame).unwrap();
    let scheme = format!("--blink-settings=preferredColorScheme={}", if is_dark { 0 } else { 1 });
    let output = Command::new("chromium")
        // As root, it starts only without its sandbox.
        .args(rustix::process::geteuid().is_root().then_some("--no-sandbox"))
        .args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run"])
        .args(["--disable-background-networking", "--dump-dom", "--window-size=1400,1000", &scheme])
        .arg(format!("--user-data-dir={}", dir.path().join("profile").display()))
        .arg(format!("file://{}", path.display()))
        .output()
        .expect("chromium can be started");
    let rendered = String::from_utf8(output.stdout).unwrap();
    let title = rendered.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    let title = title.unwrap_or_else(|| panic!("the page has no title: {rendered}")).0;
    serde_json::from_str(title).unwrap_or_else(|error| panic!("{error}: the probe did not run: {title}"))
}

/// Renders the page of a run with these arguments on phones and desktops, in light and dark. It must have these headings.
fn expect_readable_page(arguments: &str, headings: &[&str]) {
    let out = temp_dir();
    let printed = run(arguments, out.path());
    let content = stored(&printed, "report.html");
    assert!(content.len() < 5_000_000, "the page has {} bytes", content.len());
    for heading in headings {
        assert!(content.contains(&format!("<h2>{heading}</h2>")), "{heading} is missing");
    }
    let policy = content.find("<meta http-equiv").expect("the page forbids scripts");
    let after = policy + content[policy..].find('>').unwrap() + 1;
    let probed = format!("{}{}", &content[..policy], content[after..].replace("</body>", PROBE));
    for (width_px, is_dark) in [(390, false), (390, true), (1280, false), (1280, true)] {
        let found = render(&probed, width_px, is_dark);
        assert_eq!(found["overflow_px"], 0, "{width_px} px: only charts and tables may scroll sideways");
        assert_eq!((&found["width_px"], &found["is_dark"]), (&width_px.into(), &is_dark.into()));
        assert_eq!(found["errors"], 0);
        assert!(found["height_px"].as_u64() <= Some(3_000), "{found}: fold more");
        assert!(found["charts"].as_u64() >= Some(2) && found["rows"].as_u64() >= Some(5), "{found}");
    }
}

#[test]
#[ignore = "needs the browser chromium"]
fn the_page_of_a_sweep_is_readable_on_phones_and_desktops() {
    let arguments = "--system raft --system unreplicated --load open:500,open:750,open:1000 --durability memory --keys 100 \
                     --warmup 200ms --measure 500ms --repeats 2";
    expect_readable_page(
        arguments,
        &["Median latency over load", "Comparison", "Latency over percentiles", "All rows"],
    );
}

#[test]
#[ignore = "needs the browser chromium"]
fn the_page_of_a_run_with_faults_is_readable_on_phones_and_desktops() {
    let arguments = "--system raft --system abd --load open:500 --keys 100 --warmup 200ms --measure 2s --faults pause-follower@500ms/200ms";
    expect_readable_page(arguments, &["Effects of faults", "All rows"]);
}
