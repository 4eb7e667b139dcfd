//! Tests the alarms in the cluster status. They report dropped messages and rejected clients, but must not block a restart.

use std::fs;
use std::net::TcpListener;

use anyhow::{Result, ensure};
use quartet_tests::{Client, Cluster, ClusterOptions, Connect, LIMIT, Version, http, story, until};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Lines of a password file. The passwords are "secret".
const ANN: &str = "ann:$6$c2FsdA==$E491yrR9AdCoE7rbOPYS3EZgSuZpVE65AD9xko08s6floNesY/Zpe9zMVvLix4S2FiQSJ99RIkNvhHomNO9uLw==\n";
const BOB: &str = "bob:$6$c2FsdA==$E491yrR9AdCoE7rbOPYS3EZgSuZpVE65AD9xko08s6floNesY/Zpe9zMVvLix4S2FiQSJ99RIkNvhHomNO9uLw==\n";

/// Waits until the status lists exactly the alarms in `kinds`. The status must be healthy if and only if `kinds` is empty.
async fn alarms_become(cluster: &Cluster, kinds: &[&str]) -> Result<()> {
    until(&format!("the troubles are {kinds:?}"), || async {
        let status =
            cluster.command(&["status", "--json"]).await?.expect_code((!kinds.is_empty()).into())?.json()?;
        let found: Vec<&Value> =
            status["troubles"].as_array().into_iter().flatten().map(|one| &one["kind"]).collect();
        ensure!(found == kinds && (status["health"] == "healthy") == kinds.is_empty(), "{status}");
        Ok(true)
    })
    .await
}

async fn one_node(toml: &str) -> Result<Cluster> {
    let mut cluster =
        Cluster::prepare(&ClusterOptions { nodes: 1, toml: toml.to_owned(), ..ClusterOptions::default() })?;
    cluster.restart(0)?;
    cluster.command(&["wait"]).await?.expect_code(0)?;
    Ok(cluster)
}

#[test]
fn drops_from_a_full_queue_raise_an_alarm_but_the_node_stays_ready() -> Result<()> {
    story(LIMIT, async {
        let mut cluster =
            one_node("[settings]\nmaximum_queued_messages = 2\nwhen_queue_full = \"drop-newest\"\n").await?;
        let mut away = Client::connect(cluster.address(0), &Connect::kept(Version::V311, "away")).await?;
        away.subscribe(1, &[("t", 1)]).await?;
        drop(away);
        cluster.until_left("away").await?;
        alarms_become(&cluster, &[]).await?;
        let mut publisher =
            Client::connect(cluster.address(0), &Connect::clean(Version::V311, "sender")).await?;
        for id in 1..=5 {
            publisher.publish("t", "x", 1, id).await?;
        }
        let status = cluster.command(&["status"]).await?.expect_code(1)?;
        status
            .says(&["messages dropped by full queues: 3 (shown for ", "degraded: messages are dropped; "])?;
        let history = cluster.command(&["status", "--history", "--json"]).await?.expect_code(1)?.json()?;
        ensure!(history["history"]["active"][0]["kind"] == "messages-dropped", "{history}");
        cluster.command(&["wait"]).await?.expect_code(0)?;
        until("it is ready", || async {
            Ok(http::get(cluster.http_address(0), "/readyz").await?.status == 200)
        })
        .await?;

        // After a restart the node replays the drops from its log. They must not raise the alarm again.
        cluster.kill(0)?;
        cluster.restart_all().await?;
        cluster.command(&["status"]).await?.expect_code(0)?;
        // The history of a single node ends with its process, and says so.
        let history = cluster.command(&["status", "--history"]).await?.expect_code(0)?;
        history.says(&["node-1 has restarted", "nothing is known before"])?;
        Ok(())
    })
}

#[test]
fn history_has_a_node_that_was_declared_down_for_a_moment() -> Result<()> {
    story(LIMIT, async {
        let cluster = Cluster::start_with(ClusterOptions::default()).await?;
        let leader = cluster.leader().await?;
        let follower = (leader + 1) % 3;
        cluster.pause(follower).await?;
        cluster.metric_becomes(leader, "quartet_nodes_declared_down_total", 1).await?;
        cluster.go_on(follower)?;
        let cause = format!("node-{} was declared down", follower + 1);
        until("the history has it", || async {
            Ok(cluster.command(&["status", "--history"]).await?.says(&[&cause]).is_ok())
        })
        .await
    })
}

#[test]
fn node_above_its_memory_threshold_raises_alarms_and_is_not_ready() -> Result<()> {
    story(LIMIT, async {
        let cluster = one_node("[limits]\nmemory_mark = \"1 MiB\"\n").await?;
        alarms_become(&cluster, &["memory-mark", "publishers-slowed"]).await?;
        let told = http::get(cluster.http_address(0), "/readyz").await?;
        ensure!(told.status == 503 && told.body.contains("room: memory is above its mark"), "{told:?}");
        cluster.run(0, &["user", "add", "ann"]).await?.expect_code(1)?.says(&["limits.memory_mark"])?;
        Ok(())
    })
}

/// HAProxy closes the clients of a node that answers 503, and leaves them at 404.
#[test]
fn balancer_is_told_to_keep_the_clients_of_a_node_that_starts_or_stops() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, ..ClusterOptions::default() })?;
        let config = cluster.node_directory(1).join("quartet.toml");
        fs::write(&config, fs::read_to_string(&config)?.replace("[node]", "[node]\ndrain_wait = \"10min\""))?;
        let answers = |address, wanted: [u16; 2]| {
            until("the probes answer so", move || async move {
                let status = async |path| http::get(address, path).await.map_or(0, |told| told.status);
                Ok([status("/readyz").await, status("/readyz?full=404").await] == wanted)
            })
        };
        cluster.restart(0)?;
        answers(cluster.http_address(0), [503, 404]).await?;
        cluster.restart(1)?;
        answers(cluster.http_address(0), [200, 200]).await?;
        answers(cluster.http_address(1), [200, 200]).await?;
        cluster.node(1).signal(nix::sys::signal::Signal::SIGTERM)?;
        answers(cluster.http_address(1), [503, 404]).await?;
        cluster.kill(1)?;
        answers(cluster.http_address(0), [503, 503]).await
    })
}

#[test]
fn unresponsive_login_server_raises_an_alarm() -> Result<()> {
    story(LIMIT, async {
        // A fake login server that accepts connections but never answers.
        let server = TcpListener::bind("127.0.0.1:0")?;
        let toml = format!(
            "[authentication.http]\nurl = \"http://{}\"\ntimeout = \"100ms\"\n",
            server.local_addr()?
        );
        let cluster = one_node(&toml).await?;
        let connect = Connect::clean(Version::V5, "device").with_login("ann", "secret");
        ensure!(Client::connect_once(cluster.address(0), &connect).await.is_err());
        alarms_become(&cluster, &["login-server-down"]).await?;
        cluster.logs(0, &["the login server is down, so this login was not checked"]).await.map(drop)
    })
}

#[test]
fn password_files_that_differ_between_nodes_raise_an_alarm() -> Result<()> {
    story(LIMIT, async {
        let toml = "[authentication.password_file]\npath = \"users\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions { nodes: 2, toml, ..ClusterOptions::default() })?;
        let files = [0, 1].map(|node| cluster.node_directory(node).join("users"));
        fs::write(&files[0], [ANN, BOB].concat())?;
        fs::write(&files[1], [BOB, "# in another order\n", ANN].concat())?;
        cluster.restart_all().await?;
        let login = |password| Connect::clean(Version::V5, "device").with_login("bob", password);
        Client::connect(cluster.address(0), &login("secret")).await?;
        ensure!(Client::connect_once(cluster.address(0), &login("guess")).await.is_err());
        cluster.command(&["status"]).await?.expect_code(0)?;

        fs::write(&files[0], ANN)?;
        alarms_become(&cluster, &["login-files-differ"]).await?;
        cluster
            .command(&["status"])
            .await?
            .says(&["one on node-1 (1 user) and another on node-2 (2 users)"])?;
        fs::write(&files[1], "ann\n")?;
        alarms_become(&cluster, &["login-files-differ", "login-file-refused"]).await?;
        fs::write(&files[1], ANN)?;
        alarms_become(&cluster, &[]).await
    })
}

#[test]
fn setting_that_differs_from_the_file_is_a_notice_and_expiring_certificate_an_alarm() -> Result<()> {
    story(LIMIT, async {
        let mut cluster = one_node("[settings]\nmaximum_queued_messages = 2\n").await?;
        cluster.run(0, &["settings", "set", "maximum_queued_messages=3"]).await?.expect_code(0)?;
        let status = cluster.command(&["status", "--json"]).await?.expect_code(0)?.json()?;
        ensure!(status["notices"][0]["kind"] == "settings-differ", "{status}");
        cluster.kill(0)?;

        let (key, mut wanted) =
            (rcgen::KeyPair::generate()?, rcgen::CertificateParams::new(["localhost".to_owned()])?);
        wanted.not_after = (std::time::SystemTime::now() + std::time::Duration::from_secs(20)).into();
        let file = cluster.directory().join("ending.pem").display().to_string();
        fs::write(&file, wanted.self_signed(&key)?.pem() + &key.serialize_pem())?;
        let config = cluster.node_directory(0).join("quartet.toml");
        fs::write(
            &config,
            fs::read_to_string(&config)?.replace(
                "[[listener]]",
                &format!("[[listener]]\ntls = true\ncertificate = {file:?}\nkey = {file:?}"),
            ),
        )?;
        cluster.restart(0)?;
        alarms_become(&cluster, &["certificate-ends"]).await?;
        until("it is not ready", || async {
            Ok(http::get(cluster.http_address(0), "/readyz?verbose").await?.body.contains("have expired"))
        })
        .await?;
        ensure!(http::get(cluster.http_address(0), "/readyz?full=404").await?.status == 404);
        Ok(())
    })
}

#[test]
fn missing_files_needed_for_a_restart_raise_alarms_until_restored() -> Result<()> {
    story(LIMIT, async {
        let toml = "[access]\nfile = \"acl\"\n[http.api]\ntokens = \"tokens\"\n".to_owned();
        let mut cluster = Cluster::prepare(&ClusterOptions {
            nodes: 1,
            toml,
            certificates: true,
            ..ClusterOptions::default()
        })?;
        let [acl, tokens, config] =
            ["acl", "tokens", "quartet.toml"].map(|name| cluster.node_directory(0).join(name));
        fs::write(&acl, "default allow\n")?;
        fs::write(&tokens, "ops 0123456789abcdefghij\n")?;
        cluster.restart_all().await?;
        let nodes = || {
            http::request(
                cluster.http_address(0),
                "GET",
                "/api/v1/nodes",
                &["Authorization: Bearer 0123456789abcdefghij"],
                "",
            )
        };
        ensure!(nodes().await?.status == 200);
        ensure!(
            cluster
                .metric(0, "quartet_certificate_not_before_seconds{setting=\"cluster.certificate\"}")
                .await?
                > 0.0
        );

        let files = [acl, tokens, config, cluster.certificates()?.file("node-1.key")];
        files.iter().try_for_each(|file| fs::rename(file, file.with_extension("away")))?;
        cluster.metric_becomes(0, "quartet_files_refused", 4).await?;
        alarms_become(&cluster, &["file-refused"; 4]).await?;
        let status = nodes().await?;
        ensure!(files.iter().all(|file| status.body.contains(&file.display().to_string())), "{status:?}");

        files.iter().try_for_each(|file| fs::rename(file.with_extension("away"), file))?;
        cluster.run(0, &["reload"]).await?.expect_code(0)?;
        cluster.metric_becomes(0, "quartet_files_refused", 0).await
    })
}

/// With the PROXY protocol on, an AWS NLB sends the header before each health check too.
#[test]
fn health_check_may_begin_with_a_proxy_header_whose_address_is_ignored() -> Result<()> {
    story(LIMIT, async {
        let plant = super::apply::one_node().await?;
        let token = plant.run("token add reader --role read").await?;
        let local = b"\r\n\r\n\0\r\nQUIT\n\x20\0\0\0".as_slice();
        let from_afar =
            b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xcb\0\x71\x07\x0a\0\0\x01\x12\x34\x07\x5b".as_slice();
        // The API is open only to loopback, so it would refuse the address in the header.
        for (header, path) in [(local, "/livez"), (from_afar, "/api/v1/node"), (b"\r\n".as_slice(), "/livez")]
        {
            let request =
                format!("GET {path} HTTP/1.1\r\nHost: node\r\nAuthorization: Bearer {token}\r\n\r\n");
            let mut socket = tokio::net::TcpStream::connect(plant.cluster.http_address(0)).await?;
            socket.write_all(&[header, request.as_bytes()].concat()).await?;
            let mut answer = String::new();
            socket.read_to_string(&mut answer).await?;
            ensure!(answer.starts_with("HTTP/1.1 200"), "{path}: {answer}");
        }
        Ok(())
    })
}
