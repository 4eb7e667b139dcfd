//! Configurations of Mosquitto on a machine in memory, and databases with any damage.

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::net::IpAddr;
    use std::path::{Path, PathBuf};

    use quartet_broker::{LinkChange, Settings, Timestamp, invariants};
    use quartet_import::{Installation, Machine, Node, Outcome, mosquitto};

    /// The files, and the paths that were read.
    struct Files(BTreeMap<PathBuf, Vec<u8>>, RefCell<Vec<PathBuf>>);

    impl Machine for Files {
        fn exists(&self, path: &Path) -> bool {
            self.0.keys().any(|file| file.starts_with(path))
        }

        fn bytes(&self, path: &Path, _: u64) -> Result<Vec<u8>, String> {
            self.1.borrow_mut().push(path.to_owned());
            self.0.get(path).cloned().ok_or_else(|| format!("{}: there is no such file", path.display()))
        }

        fn text(&self, _: &Path, bytes: Vec<u8>) -> Result<String, String> {
            Ok(String::from_utf8_lossy(&bytes).into_owned())
        }

        fn files(&self, directory: &Path) -> Result<Vec<PathBuf>, String> {
            Ok(self.0.keys().filter(|file| file.parent() == Some(directory)).cloned().collect())
        }

        fn addresses(&self, host: &str) -> Vec<IpAddr> {
            Vec::from_iter((host == "localhost").then_some(IpAddr::from([127, 0, 0, 1])))
        }

        fn has_ipv6(&self) -> bool {
            true
        }

        fn host_name(&self) -> String {
            "pi".to_owned()
        }

        fn now(&self) -> u64 {
            1000
        }
    }

    fn read_with(conf: &str, more: &[(&str, &[u8])]) -> Result<Installation, String> {
        let usual: [(&str, &[u8]); 5] = [
            ("/etc/m/m.conf", conf.as_bytes()),
            ("/etc/m/passwd", b"ann:$7$hash\n"),
            ("/etc/m/other", b"bob:$7$hash\n"),
            ("/etc/m/acl", b"topic a\n"),
            ("/etc/m/pem", b"a certificate"),
        ];
        let files = usual.iter().chain(more).map(|(path, bytes)| (path.into(), bytes.to_vec()));
        let files = Files(files.collect(), RefCell::default());
        let installation = mosquitto::read(Path::new("/etc/m/m.conf"), None, &files);
        for shared in ["/etc/m/passwd", "/etc/m/acl"] {
            let reads = files.1.borrow().iter().filter(|path| *path == shared).count();
            assert!(reads <= 1, "{shared} was read {reads} times");
        }
        installation
    }

    fn read(conf: &str) -> Installation {
        read_with(&conf.replace("; ", "\n"), &[]).expect(conf)
    }

    fn table(installation: &Installation, hosts: &[&str]) -> toml::Table {
        let node =
            |host: Option<&&str>| Node { name: "n".to_owned(), host: host.map(|host| (*host).to_owned()) };
        let nodes: Vec<_> = (0..hosts.len().max(1)).map(|nth| node(hosts.get(nth))).collect();
        installation.configuration(&nodes[0], &nodes, "data").parse().expect("TOML")
    }

    /// Each listener as its address, with `open` if it takes anonymous clients, and its identity.
    fn listeners(installation: &Installation, hosts: &[&str]) -> String {
        let shown = |listener: &toml::Value| {
            let text = |key| listener.get(key).and_then(toml::Value::as_str);
            let words = [text("address"), text("anonymous").map(|_| "open"), text("identity")];
            words.into_iter().flatten().collect::<Vec<_>>().join(" ")
        };
        let table = table(installation, hosts);
        table["listener"].as_array().expect("listeners").iter().map(shown).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn listeners_are_never_more_open_than_in_mosquitto() {
        let tls = "listener 1 ::1; certfile pem; keyfile pem; cafile pem; require_certificate true";
        for (conf, wanted) in [
            ("", "127.0.0.1:1883 open, [::1]:1883 open"),
            ("password_file passwd; socket_domain ipv4", "127.0.0.1:1883"),
            ("listener 1", "0.0.0.0:1, [::]:1"),
            (
                "allow_anonymous true; port 1; bind_address localhost; listener 2 ::",
                "127.0.0.1:1 open, [::]:2 open",
            ),
            ("allow_anonymous true; listener 1; bind_interface eth0; socket_domain ipv4", "127.0.0.1:1 open"),
            (
                "allow_anonymous true; listener 1 ::1; mount_point a/; listener 2 ::1; listener 0 /run/m",
                "[::1]:2 open",
            ),
            ("allow_anonymous true; listener 1; psk_hint a", "127.0.0.1:1883"),
            ("allow_anonymous true; listener 1 ::1; plugin dynsec.so", "[::1]:1"),
            ("allow_anonymous true; listener 1 ::1; clientid_prefixes a", "[::1]:1"),
            (
                "per_listener_settings true; listener 1 ::1; allow_anonymous true; listener 2 ::1; password_file passwd; \
                 listener 3 ::1; password_file other; listener 4 ::1",
                "[::1]:1 open, [::1]:2",
            ),
            (&format!("{tls}; use_identity_as_username true"), "[::1]:1"),
            (&format!("{tls}; allow_anonymous true; password_file passwd"), "[::1]:1 credentials"),
            (tls, "[::1]:1 credentials"),
        ] {
            assert_eq!(listeners(&read(conf), &[]), wanted, "{conf}");
        }
        assert_eq!(read("plugin dynsec.so").files["access-list"], b"default deny\n");
        let commented = read_with("acl_file none", &[("/etc/m/none", b"# nothing\n")]).expect("read");
        assert_eq!(commented.files["access-list"], b"default deny\n");
    }

    #[test]
    fn nodes_listen_at_their_own_addresses() {
        let installation =
            read("allow_anonymous true; listener 1 192.0.2.9; listener 2 127.0.0.1; listener 2883 ::");
        let machines = ["192.0.2.1", "two.example", "2001:db8::3"];
        assert_eq!(listeners(&installation, &machines), "192.0.2.1:1 open, 127.0.0.1:2 open, [::]:2883 open");
        assert_eq!(
            listeners(&installation, &["127.0.0.7"]),
            "127.0.0.7:1 open, 127.0.0.7:2 open, 127.0.0.7:2883 open"
        );
        let written = table(&installation, &machines);
        assert_eq!(
            written["cluster"]["seeds"].to_string(),
            r#"["n=192.0.2.1:2884", "n=two.example:2884", "n=[2001:db8::3]:2884"]"#
        );
        assert_eq!(written["node"].get("insecure"), Some(&true.into()));
        assert_eq!(table(&read("listener 1; password_file passwd"), &machines)["node"].get("insecure"), None);
    }

    #[test]
    fn each_line_of_each_file_has_one_note() {
        let conf = "# a comment\n\n\tmax_queued_messages 5\ninclude_dir conf.d\nno_such_option secret\npersistent_client_expiration 2w\n";
        let included: [(&str, &[u8]); 4] = [
            ("/etc/m/conf.d/B.conf", b"max_queued_messages 7"),
            ("/etc/m/conf.d/a.conf", b"max_queued_messages 6\nmax_qos 1"),
            ("/etc/m/conf.d/README", b"not read"),
            ("/etc/m/conf.d/c.conf.bak", b"not read"),
        ];
        let installation = read_with(conf, &included).expect("read");
        let notes = installation
            .notes
            .iter()
            .filter_map(|note| Some((note.place.strip_prefix("/etc/m/")?, note.outcome)));
        assert_eq!(
            notes.collect::<Vec<_>>(),
            [
                ("m.conf:3", Outcome::Same),
                ("m.conf:4", Outcome::Same),
                ("conf.d/a.conf:1", Outcome::Same),
                ("conf.d/a.conf:2", Outcome::Differs),
                ("conf.d/B.conf:1", Outcome::Same),
                ("m.conf:5", Outcome::Missing),
                ("m.conf:6", Outcome::Same),
            ]
        );
        assert!(!format!("{:?}", installation.notes).contains("secret"));
        let settings =
            r#"{ maximum_inflight = 20, maximum_queued_messages = 7, maximum_session_expiry = "14 d" }"#;
        assert_eq!(table(&installation, &[])["settings"].to_string(), settings);
    }

    #[test]
    fn faults_name_their_line() {
        for (conf, wanted) in [
            ("listener x", "m.conf:1: listener: write a port"),
            ("listener 1 nowhere", "its host has no address"),
            ("user a\nallow_anonymous yes", "m.conf:2: allow_anonymous: write true or false"),
            ("acl_file /lost", "there is no such file"),
            ("listener 1\ncertfile pem", "both certfile and keyfile"),
            ("topic a", "write `connection NAME` before it"),
            ("connection a", "no address"),
            ("[node]\naddress = \"a\"", "no configuration of Mosquitto"),
            ("some words", "no configuration of Mosquitto"),
        ] {
            let said = read_with(conf, &[]).expect_err(conf);
            assert!(said.contains(wanted), "{said}");
        }
    }

    #[test]
    fn a_bridge_becomes_a_link_for_each_pair_of_prefixes() {
        let installation = read(
            "connection my.hub; addresses one ::1:8; bridge_capath /etc/ssl/certs; remote_username a@b; bridge_protocol_version mqttv311; \
             topic up/# out 1; topic # in 2 here/ there/; topic a/+ both 2 here/ there/; topic \"\" out 2 x y",
        );
        let links: Vec<_> = installation
            .state
            .links
            .iter()
            .map(|link| match &link.define {
                LinkChange::Define { definition, .. } => format!("{} {definition}", link.name),
                other => panic!("{other:?}"),
            })
            .collect();
        let to = r#""to":"mqtts://a%40b@one:1883,[::1]:8?version=3.1.1""#;
        let both = r#""filters":["here/a/+"],"local_prefix":"here/","remote_filters":["there/#","there/a/+"],"remote_prefix":"there/""#;
        assert_eq!(
            links,
            [
                format!(r#"my-hub-2 {{"filters":["up/#"],{to}}}"#),
                format!(r#"my-hub {{"client_id":"pi.my.hub",{both},"retired_filters":["there/a/+"],{to}}}"#),
            ]
        );
        assert!(
            installation
                .notes
                .iter()
                .any(|note| note.original.ends_with("x y") && note.outcome == Outcome::Missing)
        );
    }

    /// A session with a subscription and a message at each step, as a machine of this byte order and padding writes it.
    fn database(native: fn(u64) -> [u8; 8], padding: &[u8]) -> Vec<u8> {
        let record = |kind: u8, parts: &[&[u8]]| {
            [&[0, 0, 0, kind, 0, 0, 0, parts.concat().len() as u8][..], &parts.concat()].concat()
        };
        let message = |id, expires| {
            record(
                2,
                &[
                    &native(id),
                    &native(expires),
                    &[0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 2, 1],
                    b"t",
                    b"x",
                    &[2, 1, 1],
                ],
            )
        };
        let transfer =
            |id, state, direction| record(3, &[&native(id), &[0, state, 0, 1, 2, state, 0, direction], b"c"]);
        [
            b"\x00\xb5\x00mosquitto db\0\0\0\0\0\0\0\x06".to_vec(),
            record(1, &[&native(3), &[1, 8, 0, 0], padding]),
            message(3, 999),
            message(2, 1060),
            message(1, 0),
            record(6, &[&native(0), &[0, 0, 0, 60, 0, 11, 0, 1, 0, 0, 0, 3], padding, b"c", b"ann"]),
            transfer(1, 7, 0),
            transfer(1, 9, 1),
            transfer(3, 5, 1),
            transfer(2, 11, 1),
            transfer(3, 11, 1),
            record(5, &[&[0, 0, 0, 0, 0, 1, 0, 1, 2, 0, 0, 0], b"c", b"#"]),
            record(4, &[&native(2)]),
        ]
        .concat()
    }

    fn build(database: &[u8]) -> Result<quartet_broker::Broker, String> {
        let conf = "password_file passwd\npersistence true\npersistence_location /container/data/";
        let state = read_with(conf, &[("/etc/data/mosquitto.db", database)])?.state;
        let (broker, messages) = state.build(7, Settings::default(), Timestamp(1_000_000));
        assert_eq!(invariants::check_all(&broker), Ok(()));
        assert!(broker.faults().is_empty() && broker.messages().eq(messages.into_keys()));
        Ok(broker)
    }

    #[test]
    fn databases_of_all_machines_give_the_same_state() {
        let broker = build(&database(u64::to_le_bytes, &[0; 4])).expect("read");
        let found = broker.statistics();
        // The expired message stays in flight and leaves the queue. The unreleased one is routed.
        assert_eq!(
            (found.inflight, found.queued_messages, found.unreleased, found.retained_messages),
            (2, 2, 1, 1)
        );
        assert_eq!(build(&database(u64::to_be_bytes, &[])), Ok(broker));
    }

    #[test]
    fn any_damage_is_refused_or_gives_a_sound_state() {
        let whole = database(u64::to_le_bytes, &[0; 4]);
        let mut refused = (0..whole.len()).filter(|length| build(&whole[..*length]).is_err()).count();
        for (at, value) in
            (0..whole.len()).flat_map(|at| [0, 1, 2, 5, 9, 11, b'$', 255].map(|value| (at, value)))
        {
            let mut damaged = whole.clone();
            damaged[at] = value;
            refused += usize::from(build(&damaged).is_err());
        }
        assert!(refused > whole.len());
    }
}
