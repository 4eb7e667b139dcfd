//! Tests of valid and invalid configurations, with the exact text of each error.

use std::path::Path;
use std::time::Duration;

use quartet_units::ByteSize;
use quartet_websocket::Origins;

use super::{Config, Overrides};

const GOOD: &str = r#"[node]
name = "node-1"
data_dir = "data"

[[listener]]
address = "127.0.0.1:1884"
anonymous = "allow"
[cluster]
address = "127.0.0.1:2884"
seeds = ["node-1=127.0.0.1:2884", "node-2=127.0.0.1:2885", "node-3=127.0.0.1:2886"]
"#;

fn read(text: &str) -> Result<Config, String> {
    read_over(text, &[], &[])
}

fn read_over(text: &str, environment: &[(&str, &str)], flags: &[&str]) -> Result<Config, String> {
    let overrides = Overrides {
        environment: environment.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect(),
        flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
    };
    Config::read(Path::new("dir/q.toml"), text, overrides).map_err(|error| error.to_string())
}

/// Replaces `from` with `to` in the valid configuration `GOOD`, and returns the resulting error text.
fn broken(from: &str, to: &str) -> String {
    assert!(GOOD.contains(from), "the good file has no {from:?}");
    read(&GOOD.replacen(from, to, 1)).expect_err("it should be refused")
}

/// Appends `more` to the valid configuration `GOOD`, and returns the resulting error text.
fn with(more: &str) -> String {
    read(&format!("{GOOD}{more}\n")).expect_err("it should be refused")
}

#[test]
fn minimal_configuration_is_accepted_and_gets_defaults() {
    let config = read(GOOD).expect("good");
    assert_eq!(config.node.name, "node-1");
    assert_eq!(config.node.data_dir, Path::new("dir/data"), "relative to the file");
    assert_eq!(config.listeners[0].address.port(), 1884);
    assert_eq!(config.cluster.seeds[2].address, "127.0.0.1:2886");
    assert_eq!(config.cluster.heartbeat_interval.0, Duration::from_millis(250));
    assert_eq!(config.limits.maximum_packet_size, ByteSize::mib(10));
    assert_eq!(config.settings, quartet_broker::Settings::of_new_clusters());
}

#[test]
fn precedence_is_flags_then_environment_then_file_then_defaults() {
    let file =
        format!("{GOOD}[limits]\nreceive_maximum = 1\nconnect_timeout = \"1s\"\nwrite_timeout = \"1s\"\n");
    let environment = [("QUARTET__LIMITS__CONNECT_TIMEOUT", "2s"), ("QUARTET__LIMITS__WRITE_TIMEOUT", "2s")];
    let config = read_over(&file, &environment, &["limits.write_timeout=3s"]).expect("good");
    assert_eq!(config.limits.maximum_half_open, 2000, "default");
    assert_eq!(config.limits.receive_maximum, 1, "file over default");
    assert_eq!(config.limits.connect_timeout.0, Duration::from_secs(2), "environment over file");
    assert_eq!(config.limits.write_timeout.0, Duration::from_secs(3), "flag over environment");
}

#[test]
fn environment_variables_can_set_lists_and_add_listeners() {
    let environment = [
        ("QUARTET__CLUSTER__SEEDS", "node-1=127.0.0.1:2884, b=host-b:1"),
        ("QUARTET__LISTENER__1__ADDRESS", "127.0.0.1:9"),
        ("QUARTET__LISTENER__1__ANONYMOUS", "allow"),
    ];
    let config = read_over(GOOD, &environment, &[]).expect("good");
    assert_eq!(config.cluster.seeds[1].address, "host-b:1");
    assert_eq!(config.listeners[1].address.port(), 9);
}

#[test]
fn unknown_key_or_section_is_reported_with_its_position_and_a_hint() {
    for (more, said) in [
        (
            "[limits]\nmaximum_paket_size = \"1 KiB\"",
            "dir/q.toml:12:1: unknown key limits.maximum_paket_size; did you mean maximum_packet_size? (write \
             limits.maximum_packet_size = …)",
        ),
        ("[limts]\nreceive_maximum = 3", "dir/q.toml:11:2: unknown section limts; did you mean limits?"),
        (
            "[bridge]",
            "dir/q.toml:11:2: unknown section bridge; the sections are access, authentication, cluster, forward_proxy, http, limits, links, listener, log, node, settings, storage, \
             sys",
        ),
        (
            "[log]\npassword_file = \"x\"",
            "dir/q.toml:12:1: unknown key log.password_file; the keys of [log] are format, level",
        ),
        ("[[log]]\nlevel = \"info\"", "dir/q.toml:11:1: [[log]] is wrong here; there is one section [log]"),
    ] {
        assert_eq!(with(more), said);
    }
    assert_eq!(
        broken("[[listener]]", "[listener]").lines().last().unwrap_or_default(),
        "dir/q.toml:7:1: listener.anonymous stands under [listener]; there may be several, so write [[listener]]"
    );
    assert_eq!(
        read(&format!("receive_maximum = 3\n{GOOD}")).expect_err("bad"),
        "dir/q.toml:1:1: unknown key receive_maximum; receive_maximum belongs under [limits]"
    );
    assert_eq!(
        read_over(GOOD, &[("QUARTET__LOG__LEVLE", "info")], &[]).expect_err("bad"),
        "environment variable QUARTET__LOG__LEVLE: unknown key log.levle; did you mean level? (write log.level = …)"
    );
    assert_eq!(
        read_over(GOOD, &[], &["limits.recieve_maximum=3"]).expect_err("bad"),
        "--set limits.recieve_maximum=3: unknown key limits.recieve_maximum; did you mean receive_maximum? (write \
         limits.receive_maximum = …)"
    );
}

#[test]
fn invalid_value_is_reported_with_what_to_write_instead() {
    for (more, said) in [
        (
            "[limits]\nmaximum_packet_size = \"256 KX\"",
            "dir/q.toml:12:23: limits.maximum_packet_size = \"256 KX\": unknown unit \"KX\"; write a whole number and \
             B, KB, MB, GB, KiB, MiB or GiB, as \"256 KiB\"",
        ),
        (
            "[limits]\nconnect_timeout = 10",
            "dir/q.toml:12:19: limits.connect_timeout = 10: the unit is missing; write a whole number and ms, s, min, \
             h or d, as \"10s\"",
        ),
        (
            "[limits]\nreceive_maximum = 70000",
            "dir/q.toml:12:19: limits.receive_maximum = 70000; write a whole number up to 65535",
        ),
        (
            "[limits]\nreceive_maximum = 0",
            "dir/q.toml:12:19: limits.receive_maximum = 0: the standard forbids 0; write 1 to 65535",
        ),
        (
            "[log]\nlevel = \"inf\"",
            "dir/q.toml:12:9: log.level = \"inf\": did you mean \"info\"?; write one of error, warn, info, debug, trace",
        ),
        ("[log]\nformat = 3.5", "dir/q.toml:12:10: log.format = 3.5; write text or json"),
    ] {
        assert_eq!(with(more), said);
    }
    assert_eq!(
        broken("\"127.0.0.1:1884\"", "\"localhost\""),
        "dir/q.toml:6:11: listener.0.address = \"localhost\"; write an IP address and a port, as \"127.0.0.1:1884\" or \
         \"[::1]:1884\""
    );
    assert_eq!(
        broken("\"node-2=127.0.0.1:2885\"", "\"127.0.0.1:2885\""),
        "dir/q.toml:10:9: cluster.seeds: entry 2 is \"127.0.0.1:2885\"; write each node as \"name=host:port\""
    );
}

#[test]
fn missing_required_key_is_reported() {
    assert_eq!(
        broken("name = \"node-1\"\n", ""),
        "dir/q.toml:1:2: node.name is missing; write name = \"node-1\" under [node]"
    );
    assert_eq!(
        broken("[[listener]]\naddress = \"127.0.0.1:1884\"\nanonymous = \"allow\"\n", ""),
        "there is no listener, so no client could connect; write [[listener]] and address = \"127.0.0.1:1883\""
    );
}

#[test]
fn config_with_join_is_valid_both_for_seed_nodes_and_for_new_nodes() {
    let text = GOOD.replace("[cluster]\n", "[cluster]\njoin = true\n");
    for name in ["node-1", "node-4"] {
        let config = read_over(&text, &[("QUARTET__NODE__NAME", name)], &[]).expect("good");
        assert_eq!(config.cluster.seeds.len(), 3, "{name}");
    }
}

#[test]
fn conflicting_or_out_of_range_settings_are_rejected_with_advice() {
    for (from, to, said) in [
        (
            "\"127.0.0.1:1884\"",
            "\"0.0.0.0:1884\"",
            "dir/q.toml:6:11: listener.0.address = \"0.0.0.0:1884\" accepts any client from other machines; write anonymous = \
             \"deny\" and say which users there are, or use 127.0.0.1:1884, or allow it with --insecure or insecure = true \
             under [node]",
        ),
        (
            "\"127.0.0.1:1884\"",
            "\"127.0.0.1:2884\"",
            "dir/q.toml:6:11: listener.0.address = \"127.0.0.1:2884\" is the port of cluster.address too; use two \
             ports",
        ),
        (
            "name = \"node-1\"",
            "name = \"node-9\"",
            "dir/q.toml:10:9: cluster.seeds does not name this node, \"node-9\" (it names node-1, node-2, node-3); \
             every node's list holds all first members: add \"node-9=127.0.0.1:2884\" or fix node.name; a node that \
             joins a living cluster has join = true",
        ),
        (
            "address = \"127.0.0.1:2884\"",
            "address = \"127.0.0.1:2999\"",
            "dir/q.toml:10:9: cluster.seeds says that node-1 listens at 127.0.0.1:2884, but cluster.address is \
             \"127.0.0.1:2999\"; make them the same",
        ),
        (
            "\"node-2=127.0.0.1:2885\"",
            "\"node-1=127.0.0.1:2885\"",
            "dir/q.toml:10:9: cluster.seeds has node-1 twice; each node has its own name and address",
        ),
    ] {
        assert_eq!(broken(from, to), said);
    }
    for (more, said) in [
        (
            "[limits]\nmaximum_packet_size = \"300 MiB\"",
            "dir/q.toml:12:23: limits.maximum_packet_size = \"300 MiB\": no MQTT packet is that large; write at most \
             \"268435455 B\"",
        ),
        (
            "proposal_window = \"100 KiB\"",
            "dir/q.toml:11:19: cluster.proposal_window = \"100 KiB\" has no room for a few commands; write at least \
             \"256 KiB\"",
        ),
        (
            "heartbeat_interval = \"300ms\"",
            "cluster.election_timeout_minimum = \"500 ms\" is less than two heartbeats (300 ms): one late heartbeat \
             would start an election; raise it or lower heartbeat_interval",
        ),
        (
            "node_down_after = \"2s\"",
            "dir/q.toml:11:19: cluster.node_down_after = \"2 s\" is less than 10 s: a stalled disk would count as a \
             dead node; raise it",
        ),
    ] {
        assert_eq!(with(more), said);
    }
}

#[test]
fn packet_and_batch_size_limits_adjust_to_related_settings() {
    let server = |more: &str| read(&format!("{GOOD}{more}\n")).expect(more).for_node();
    let packet = |more: &str| server(more).connection.maximum_packet_size;
    assert_eq!(packet(""), 10 << 20);
    assert_eq!(packet("[limits]\nmaximum_packet_size = \"100 MiB\""), 100 << 20, "it needs nothing else");
    assert_eq!(
        packet("[limits]\nmaximum_packet_size = \"256 MiB\""),
        268_435_455,
        "as large as a packet can say"
    );
    assert_eq!(packet("[limits]\npublish_bytes_per_second = \"200 KiB\""), 2000 << 10, "ten seconds of it");
    assert_eq!(server("").replica.limits.batch_bytes, 2 << 20);
    let file =
        "maximum_batch_size = \"8 MiB\"\nmaximum_message_size = \"12 MiB\"\nproposal_window = \"20 MiB\"";
    let limits = server(file).replica.limits;
    assert_eq!((limits.batch_bytes, limits.window), (8 << 20, 20 << 20));
    let narrow = server("maximum_message_size = \"1 MiB\"").replica.limits;
    assert_eq!(narrow.batch_bytes, (1 << 20) - (64 << 10), "what is gathered fits a message");
    server("[limits]\nmaximum_packet_size = \"100 MiB\"").replica.check().expect("it works");
}

#[test]
fn anonymous_listener_beyond_loopback_requires_the_insecure_setting() {
    let text = GOOD.replace("\"127.0.0.1:1884\"", "\"0.0.0.0:1884\"");
    assert!(read_over(&text, &[], &["node.insecure=true"]).is_ok());
    assert!(read(&text).is_err());
}

#[test]
fn login_service_on_another_machine_needs_tls_or_a_key_of_its_own() {
    let with = |lines: &str, flags| read_over(&format!("{GOOD}[authentication.http]\n{lines}\n"), &[], flags);
    for flags in [&[][..], &["node.insecure=true"]] {
        let said =
            with("url = \"http://login.test/\"", flags).expect_err("passwords in clear text").to_string();
        assert!(said.contains("write https://") && said.contains("plain_text = true"), "{said}");
    }
    for lines in [
        "url = \"https://login.test/\"",
        "url = \"http://[::1]:80/\"",
        "url = \"http://login.test/\"\nplain_text = true",
    ] {
        with(lines, &[]).expect(lines);
    }
}

#[test]
fn a_cluster_address_beyond_loopback_needs_certificates() {
    let text = GOOD.replace("address = \"127.0.0.1:2884\"", "address = \"0.0.0.0:2884\"");
    let said = read(&text).expect_err("open to all machines");
    for command in ["quartet cert authority", "quartet cert node node-1", "quartet cert operator"] {
        assert!(said.contains(command), "{said}");
    }
    assert!(read_over(&text, &[], &["node.insecure=true"]).is_ok());
    let certificate = "[cluster]\ncertificate = \"a.pem\"";
    let both = format!("{certificate}\nkey = \"a.key\"\nauthority = \"ca.pem\"");
    let config = read(&text.replace("[cluster]", &both)).expect("certificates are required");
    let files = config.cluster.certificates.expect("all three");
    assert_eq!(files.key, Path::new("dir/a.key"));
    let said = read(&GOOD.replace("[cluster]", certificate)).expect_err("one of three");
    assert!(said.contains("cluster.certificate needs cluster.key and cluster.authority beside it"), "{said}");
}

#[test]
fn all_faults_are_reported_in_the_order_of_the_file() {
    let said = with("[limits]\nreceive_maximum = 0\n[log]\nlevle = \"info\"\nformat = \"xml\"");
    let places: Vec<&str> = said.lines().map(|line| line.split(": ").next().unwrap_or_default()).collect();
    assert_eq!(places, ["dir/q.toml:12:19", "dir/q.toml:14:1", "dir/q.toml:15:10"]);
}

#[test]
fn session_expiry_and_server_reference_are_parsed_and_validated() {
    let settings = "[settings]\nsession_expiry_before_v5 = \"2h\"\nmaximum_session_expiry = \"7d\"";
    let text = format!("{GOOD}{settings}\n")
        .replace("[node]", "[node]\nserver_reference = \"b.example [::1]:1883\"");
    let config = read(&text).expect("good");
    assert_eq!(config.settings.session_expiry_before_v5, 7_200);
    assert_eq!(config.settings.maximum_session_expiry, 604_800);
    assert_eq!(config.for_node().server_reference.as_deref(), Some("b.example [::1]:1883"));
    assert_eq!(read(GOOD).expect("good").for_node().server_reference, None);
    assert_eq!(
        broken("[node]", "[node]\nserver_reference = \"b.example:0\""),
        "dir/q.toml:2:20: node.server_reference = \"b.example:0\": \"b.example:0\" is no host and port; write host or \
         host:port, several with one space between, as \"mqtt.example:1883\""
    );
    assert_eq!(
        with("[settings]\nsession_expiry_before_v5 = \"0s\""),
        "dir/q.toml:12:28: settings.session_expiry_before_v5 = \"0s\": less than a second would keep nothing; write \
         at least \"1s\""
    );
}

#[test]
fn missing_configuration_file_is_reported() {
    let error =
        Config::load(Path::new("/nowhere/q.toml"), Overrides::default()).expect_err("absent").to_string();
    assert_eq!(error, "/nowhere/q.toml: there is no such file; write it, or fix the path");
}

#[test]
fn printed_configuration_names_origins_and_parses_to_the_same_values() {
    let config = read_over(GOOD, &[], &["log.level=debug"]).expect("good");
    let printed = config.to_string();
    assert!(printed.contains("# --set log.level=debug"), "{printed}");
    assert!(printed.contains("[[listener]]\naddress = \"127.0.0.1:1884\""), "{printed}");
    let again = read(&printed).expect("what is printed is a configuration");
    assert_eq!((again.node, again.listeners), (config.node, config.listeners));
    assert_eq!((again.cluster, again.limits, again.log), (config.cluster, config.limits, config.log));
}

#[test]
fn websocket_listener_settings_are_parsed_and_validated() {
    let more = "[[listener]]\nprotocol = \"websocket\"\naddress = \"[::1]:8083\"\n";
    let config = read(&format!("{GOOD}{more}anonymous = \"allow\"\n")).expect("good");
    assert_eq!(config.listeners[0].websocket, None);
    let websocket = config.listeners[1].websocket.clone().expect("one");
    assert_eq!((websocket.path, websocket.origins), (None, Origins::OwnHost), "any path");
    let named = read(&format!("{GOOD}{more}path = \"/ws\"\nanonymous = \"allow\"\n")).expect("good");
    let websocket = named.listeners[1].websocket.clone().expect("one");
    assert_eq!(websocket.path.as_deref(), Some("/ws"));
    assert_eq!(
        config.for_node().replica.client_address,
        "127.0.0.1:1884",
        "plain MQTT is what others tell of"
    );
    let printed = config.to_string();
    assert!(printed.contains("protocol = \"websocket\"") && !printed.contains("\npath"), "{printed}");
    assert_eq!(read(&printed).expect("reads back").listeners, config.listeners);
    for (line, said) in [
        (
            "path = \"mqtt\"",
            "dir/q.toml:14:8: listener.1.path = \"mqtt\": write what stands in a URL behind host and port, without a \
             query, as \"/mqtt\"",
        ),
        (
            "allowed_origins = [\"app.example.org\"]",
            "dir/q.toml:14:19: listener.1.allowed_origins: \"app.example.org\" is no origin: write scheme://host or \
             scheme://host:port without a path, null, or * alone for all",
        ),
        (
            "protocl = \"mqtt\"",
            "dir/q.toml:14:1: unknown key listener.1.protocl; did you mean protocol? (write listener.1.protocol = …)",
        ),
    ] {
        assert_eq!(with(&format!("{more}{line}\nanonymous = \"allow\"")), said);
    }
    assert_eq!(
        with("[[listener]]\nprotocol = \"ws\"\naddress = \"[::1]:8083\"\nanonymous = \"allow\""),
        "dir/q.toml:12:12: listener.1.protocol = \"ws\"; write \"mqtt\" or \"websocket\""
    );
    assert_eq!(
        with("[[listener]]\naddress = \"[::1]:8083\"\npath = \"/mqtt\"\nanonymous = \"allow\""),
        "dir/q.toml:13:8: listener.1.path is for a WebSocket; write protocol = \"websocket\" under this [[listener]], \
         or remove it"
    );
}

#[test]
fn listener_tls_and_proxy_settings_are_parsed_and_validated() {
    let listener = "[[listener]]\naddress = \"127.0.0.1:8883\"\n";
    let files = "tls = true\ncertificate = \"a.crt\"\nkey = \"/b.key\"\n";
    let clients = "client_certificate = \"optional\"\nclient_authority = \"ca.crt\"\nidentity = \"uri\"\n";
    let balancer = "proxy_protocol = \"required\"\ntrusted_proxies = [\"10.0.0.0/8\", \"::1\"]\n";
    let config = read(&format!("{GOOD}{listener}{files}{clients}{balancer}")).expect("good");
    let one = &config.listeners[1];
    let tls = one.tls.as_ref().expect("tls");
    assert_eq!(tls.config.certificate.path, Path::new("dir/a.crt"), "relative to the file");
    assert_eq!(tls.config.key.path, Path::new("/b.key"));
    assert_eq!(tls.config.authority.as_ref().expect("one").setting, "listener.1.client_authority");
    assert_eq!(tls.identity, Some(quartet_edge::tls::ClientNameKind::Uri));
    assert_eq!(one.proxies.as_ref().expect("some").len(), 2);
    assert!(!one.listener().system_topics, "clients behind a balancer are on other machines");
    assert!(config.listeners[0].tls.is_none() && config.listeners[0].proxies.is_none());
    let said = config.check_files().expect_err("there are no such files").to_string();
    assert!(
        said.starts_with("dir/q.toml:14:15: listener.1.certificate = \"dir/a.crt\": there is no such file"),
        "{said}"
    );

    for (more, said) in [
        (
            "tls = true\nkey = \"b\"",
            "listener.1.certificate is missing; write certificate = \"server.crt\" under [[listener]]",
        ),
        (
            "certificate = \"a\"",
            "listener.1.certificate is for TLS; write tls = true under this [[listener]], or remove it",
        ),
        (
            &format!("{files}identity = \"cn\""),
            "listener.1.identity is for clients with certificates; write client_certificate = \"required\" under this \
             [[listener]], or remove it",
        ),
        (
            &format!("{files}client_certificate = \"required\""),
            "listener.1.client_authority is missing; write client_authority = \"clients-ca.crt\" under [[listener]]",
        ),
        (
            &format!("{files}client_revocation_list = \"a.crl\""),
            "listener.1.client_revocation_list is for clients with certificates; write client_certificate = \"required\" \
             under this [[listener]], or remove it",
        ),
        (
            &format!(
                "{files}client_certificate = \"required\"\nclient_authority = \"ca.crt\"\nidentity = \"credentials\""
            ),
            "listener.1.anonymous = \"allow\" accepts a certificate alone, and listener.1.identity = \"credentials\" \
             needs a user name and a password besides; remove one of them",
        ),
        (
            "trusted_proxies = [\"::1\"]",
            "listener.1.trusted_proxies is for the PROXY protocol; write proxy_protocol = \"required\" under this \
             [[listener]], or remove it",
        ),
        (
            "proxy_protocol = \"required\"\ntrusted_proxies = [\"10.1.0.0/8\"]",
            "listener.1.trusted_proxies: entry 1 is \"10.1.0.0/8\": did you mean 10.0.0.0/8?; write an IP network or \
             address, as \"10.0.0.0/8\"",
        ),
    ] {
        let fault = with(&format!("{listener}{more}\nanonymous = \"allow\""));
        assert!(fault.ends_with(said) && !fault.contains('\n'), "{fault}");
    }
}

#[test]
fn identity_credentials_is_rejected_if_client_certificates_are_optional() {
    let listener = "[[listener]]\naddress = \"127.0.0.1:8883\"\ntls = true\ncertificate = \"a.crt\"\nkey = \"a.key\"\n\
                    client_authority = \"ca.crt\"\nidentity = \"credentials\"\n";
    let passwords = "[authentication.password_file]\npath = \"passwords\"\n";
    let required = format!("{GOOD}{listener}client_certificate = \"required\"\n");
    let config = read(&format!("{required}{passwords}")).expect("good");
    assert_eq!(config.listeners[1].tls.as_ref().expect("tls").identity, None);
    read(&required).expect("the users of the cluster have passwords");
    let said = with(&format!("{listener}client_certificate = \"optional\"\n{passwords}"));
    assert!(
        said.contains("listener.1.identity = \"credentials\"") && said.contains("\"required\""),
        "{said}"
    );
}

#[test]
fn ipv4_and_ipv6_listeners_may_share_a_port() {
    let all = "[[listener]]\naddress = \"0.0.0.0:1890\"\n[[listener]]\naddress = \"[::]:1890\"\n";
    let flags = ["node.insecure=true", "authentication.password_file.path=passwords"];
    let config = read_over(&format!("{GOOD}{all}"), &[], &flags).expect("they do not meet");
    assert_eq!(config.listeners.len(), 3);
    let twice = format!("{GOOD}{all}[[listener]]\naddress = \"[::1]:1890\"\n");
    let said = read_over(&twice, &[], &flags).expect_err("taken");
    assert!(
        said.contains("listener.3.address = \"[::1]:1890\" is the port of listener.2.address too"),
        "{said}"
    );
}

#[test]
fn only_clients_on_loopback_may_read_sys_by_default() {
    let more = "[[listener]]\naddress = \"0.0.0.0:1899\"\n";
    let readable = |more: &str| {
        let flags = ["node.insecure=true", "authentication.password_file.path=passwords"];
        let over = read_over(&format!("{GOOD}{more}"), &[], &flags);
        over.map(|config| {
            config.for_node().listeners.iter().map(|listener| listener.system_topics).collect::<Vec<_>>()
        })
    };
    assert_eq!(readable(more).expect("good"), [true, false], "on loopback alone");
    assert_eq!(readable(&format!("{more}sys = \"allow\"\n")).expect("good"), [true, true]);
    let inside = "[[listener]]\naddress = \"[::1]:1899\"\nsys = \"deny\"\n";
    assert_eq!(readable(inside).expect("good"), [true, false]);
    let error = readable(&format!("{more}sys = \"alow\"\n")).expect_err("no such word").to_string();
    assert!(error.contains("listener.1.sys = \"alow\": did you mean \"allow\"?"), "{error}");
}

#[test]
fn a_listener_is_closed_to_anonymous_clients_unless_it_says_otherwise() {
    let closed = read(&GOOD.replace("anonymous = \"allow\"\n", "\n")).expect("users of the cluster come in");
    assert!(!closed.for_node().listeners[0].anonymous);
    let denied = GOOD.replace("\"allow\"", "\"deny\"");
    let config =
        read(&format!("{denied}[authentication.password_file]\npath = \"users\"\n")).expect("users come in");
    assert_eq!(
        config.authentication.password_file.as_deref(),
        Some(Path::new("dir/users")),
        "relative to the file"
    );
    assert!(
        !config.for_node().listeners[0].anonymous
            && read(GOOD).expect("good").for_node().listeners[0].anonymous
    );
}

#[test]
fn authentication_order_rejects_unconfigured_or_repeated_sources() {
    for (more, said) in [
        (
            "[authentication]\norder = [\"password_file\"]",
            "dir/q.toml:12:9: authentication.order has \"password_file\", which knows no user; write path = \"passwords\" \
             under [authentication.password_file]",
        ),
        (
            "[authentication]\norder = [\"password_file\", \"password_file\"]\n[authentication.password_file]\npath = \"p\"",
            "dir/q.toml:12:9: authentication.order has \"password_file\" twice; remove one",
        ),
    ] {
        assert_eq!(with(more), said);
    }
}

#[test]
fn forward_proxy_is_off_by_default_and_a_login_in_its_url_is_not_repeated() {
    assert_eq!(read(GOOD).expect("good").for_node().proxies, Default::default());
    let section =
        "[forward_proxy]\nurl = 'http://p.test:3128'\ndirect = ['plant.test']\ncredentials = 'login'\n";
    let config = read(&format!("{GOOD}{section}")).expect("good");
    for proxies in [&config.for_node().proxies, &config.authentication.proxies] {
        assert!(
            proxies.to("id.test", 443, true).is_some() && proxies.to("a.plant.test", 443, true).is_none()
        );
    }
    let why = config.check_files().expect_err("no such file").to_string();
    assert!(why.contains("forward_proxy.credentials dir/login"), "{why}");
    let why = read_over(GOOD, &[], &["forward_proxy.url=http://ann:sesame@p.test"]).expect_err("a login");
    assert!(why.contains("forward_proxy.credentials") && !why.contains("sesame"), "{why}");
    let why = with(&section.replace("'login'", "'ann:sesame/7'"));
    assert!(why.contains("must be a path") && !why.contains("sesame"), "{why}");
    assert!(with(&format!("{section}from_environment = true")).contains("excludes from_environment"));
}

const OIDC: &str = "[http]\naddress = '127.0.0.1:9884'\n[http.oidc]\nclient_id = 'q'\nclient_secret = 's'\n\
                    public_url = 'https://q.test'\nread = ['staff']\n";

#[test]
fn discovery_url_is_protected_like_the_issuer() {
    let urls =
        |issuer: &str, discovery: &str| format!("{OIDC}issuer = '{issuer}'\ndiscovery_url = '{discovery}'");
    assert!(read(&format!("{GOOD}{}", urls("https://a.test", "https://a.test/x?appid=q"))).is_ok());
    assert!(with(&urls("https://a.test", "http://localhost/x")).contains("the scheme of"));
    assert!(with(&urls("http://localhost", "http://a.test/x")).contains("discovery_url has no TLS"));
}

#[test]
fn variable_gives_entries_with_commas_as_a_toml_list() {
    let write = |text: &str| {
        let file = format!("{GOOD}{OIDC}issuer = 'https://a.test'");
        let config = read_over(&file, &[("QUARTET__HTTP__OIDC__WRITE", text)], &[])?;
        Ok::<_, String>(config.http.oidc.expect("it is on").people.roles.remove(0).1)
    };
    assert_eq!(write(r#"["cn=admins,dc=org", 'b']"#).expect("good"), ["cn=admins,dc=org", "b"]);
    assert_eq!(write("[a], b").expect("good"), ["[a]", "b"]);
    assert!(write(r#"["cn=admins,dc=org"#).is_err());
}
