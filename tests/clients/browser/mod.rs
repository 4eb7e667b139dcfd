//! Tests MQTT.js in a real browser. Headless Chromium opens a test page, which connects two clients to `quartet dev` over WebSocket and
//! reports what they see. Meanwhile the node serving one of them is killed with SIGKILL.
//!
//! The page (`page.js`) is served from 127.0.0.1, an origin that a node on loopback accepts by default.

mod console;
mod site;

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use quartet_tests::{Dev, LIMIT, story, tell, unique};
use site::Site;
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// The timeout for the test page's next status message. A browser starts slowly on a busy machine.
const NEXT_WORD: Duration = Duration::from_secs(180);

/// The number of messages in each sequence that the page publishes. Half of them are sent before the node is killed.
const COUNT: &str = "1000";

/// The names of the browser's executable in Debian's, Ubuntu's and Google's packages.
const BROWSERS: [&str; 3] = ["chromium", "chromium-browser", "google-chrome"];

/// Chromium flags for a headless run without background network requests, sync or first-run setup.
const FLAGS: [&str; 10] = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
];

/// Opens a page in a browser of its own.
fn browse(url: &str, home: &Path) -> Result<Child> {
    for browser in BROWSERS {
        let mut command = Command::new(browser);
        command.args(FLAGS).arg(format!("--user-data-dir={}", home.display())).arg(url);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        match command.spawn() {
            Ok(child) => return Ok(child),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            Err(error) => return Err(error).context(browser),
        }
    }
    bail!("none of {BROWSERS:?} is installed: scripts/setup.sh tests")
}

/// Installs the set of Node.js modules named `sort` if needed, and returns its directory.
pub(crate) async fn modules(sort: &str) -> Result<String> {
    let setup = quartet_tests::package().join("clients/setup.sh");
    let output = Command::new(setup).arg(sort).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Waits for the test page's next status message. Lines that start with `note: ` are printed and skipped.
async fn word(site: &mut Site) -> Result<String> {
    loop {
        let line = timeout(NEXT_WORD, site.said()).await.context("the page says nothing")??;
        match line.strip_prefix("note: ") {
            Some(note) => tell(format_args!("    {note}")),
            None => return Ok(line),
        }
    }
}

/// With 3.1.1 the subscriber's node dies, with 5.0 the publisher's.
#[test]
fn mqtt_js_in_chromium_across_a_death() -> Result<()> {
    story(LIMIT, async {
        let home = tempfile::tempdir()?;
        let mut dev = Dev::prepare(&home.path().join("dev"), &["--respawn-after", "2"])?;
        dev.start().await?;
        let mut site = Site::open(Path::new(&modules("node").await?)).await?;
        for (version, victim) in [("311", 1), ("5", 0)] {
            let names = [unique("pub"), unique("sub")];
            let url = format!(
                "http://{}/?url={}&version={version}&count={COUNT}&topic={}&publisher={}&subscriber={}",
                site.address(),
                dev.websocket_url(),
                unique("topic"),
                names[0],
                names[1]
            );
            let mut browser = browse(&url, &home.path().join(version))?;
            let half = word(&mut site).await?;
            ensure!(half == "half", "{version}: {half}");
            dev.kill_node(dev.node_of(&names[victim]).await?).await?;
            let last = word(&mut site).await?;
            ensure!(last == "ok", "{version}: {last}");
            browser.kill().await?;
            dev.serves().await?;
        }
        Ok(())
    })
}
