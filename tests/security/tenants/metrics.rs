//! Who sees the names of tenants, and of their links and queues, in `/metrics`.

use std::fs;

use anyhow::{Result, ensure};
use quartet_tests::{ClusterOptions, Connect, LIMIT, Version, http, story};

use crate::security::users::Plant;

const TOKEN: &str = "0123456789abcdefghij";

/// With this header, a request over loopback stands for another machine.
const FROM_AFAR: &str = "X-Forwarded-For: 192.0.2.7";

#[test]
fn stranger_gets_sums_and_the_token_for_metrics_opens_the_names_and_nothing_else() -> Result<()> {
    story(LIMIT, async {
        let file = tempfile::NamedTempFile::new()?;
        fs::write(&file, format!("{TOKEN}\n"))?;
        let environment =
            vec![("QUARTET__HTTP__METRICS_TOKEN".to_owned(), file.path().display().to_string())];
        let plant =
            Plant::start_with(ClusterOptions { nodes: 1, environment, ..ClusterOptions::default() }).await?;
        let get = async |path: &str, headers: &[&str]| {
            http::request(plant.cluster.http_address(0), "GET", path, headers, "").await
        };
        plant.run("link add for-acme --filter orders --to local:// --topic copy").await?;
        plant.run("link pause for-acme").await?;
        plant.connect(0, &Connect::clean(Version::V5, "")).await?.publish("orders", "1", 1, 1).await?;
        ensure!(get("/metrics", &[FROM_AFAR]).await?.body.contains("for-acme"), "there is no tenant yet");

        for name in super::TENANTS {
            plant.run(&format!("tenant add {name} --connections 7")).await?;
            plant.run(&format!("stream add {name}:log --filter {name}/# --keep 1d")).await?;
            plant.run(&format!("queue add {name}:jobs --filter {name}/jobs")).await?;
        }
        let bearer = format!("Authorization: Bearer {TOKEN}");
        for headers in [&[FROM_AFAR][..], &[FROM_AFAR, "Authorization: Bearer another-0123456789abcdefghij"]]
        {
            let sums = get("/metrics", headers).await?.body;
            ensure!(super::TENANTS.iter().all(|name| !sums.contains(name)), "{sums}");
            for line in [
                r#"quartet_tenant_quota_connections{tenant="(all)"} 14"#,
                r#"quartet_link_waiting_messages{link="(all)"} 1"#,
            ] {
                ensure!(sums.lines().any(|found| found == line), "{line}: {sums}");
            }
        }
        for headers in [&[][..], &[FROM_AFAR, &bearer]] {
            ensure!(get("/metrics", headers).await?.body.contains(r#"{stream="bolt:log"}"#), "{headers:?}");
        }
        ensure!(get("/api/v1/tenants", &[&bearer]).await?.status == 401);

        fs::write(&file, "")?;
        for header in [bearer.as_str(), "Authorization: Bearer "] {
            ensure!(
                !get("/metrics", &[FROM_AFAR, header]).await?.body.contains("acme"),
                "an empty file opens the names"
            );
        }
        plant.cluster.metric_becomes(0, "quartet_files_refused", 1).await
    })
}
