//! Tests the import of Mosquitto configurations from an in-memory file system, and of intact and corrupted `mosquitto.db` files.

#[cfg(test)]
mod tests {
    mod mount_points;

    use std::cell::RefCell;
    use std::collections::BTreeMap;
    use std::net::IpAddr;
    use std::path::{Path, PathBuf};

    use quartet_acl::{AccessList, Action, Subject};
    use quartet_broker::{LinkChange, SecretEdit, SecretHash, Settings, Timestamp, invariants};
    use quartet_import::mosquitto::Placement;
    use quartet_import::{CertificateHolder, Installation, Machine, Node, Outcome, mosquitto};

    /// A fake `Machine`: the file contents by path, and a record of every path that was read.
    struct Files(BTreeMap<PathBuf, Vec<u8>>, RefCell<Vec<PathBuf>>);

    impl Machine for Files {
        fn exists(&self, path: &Path) -> bool {
            self.0.keys().any(|file| file.starts_with(path))
        }

        fn is_same(&self, one: &Path, other: &Path) -> bool {
            one == other
        }

        fn bytes(&self, path: &Path, _: u64) -> Result<Vec<u8>, String> {
            self.1.borrow_mut().push(path.to_owned());
            self.0.get(path).cloned().ok_or_else(|| format!("{}: there is no such file", path.display()))
        }

        fn text(&self, _: &Path, bytes: Vec<u8>) -> Result<String, String> {
            String::from_utf8(bytes).map_err(|error| error.to_string())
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

        fn defect(&self, _: &[u8], _: CertificateHolder) -> Option<String> {
            None
        }

        fn host_name(&self) -> String {
            "pi".to_owned()
        }

        fn now(&self) -> u64 {
            1000
        }
    }

    fn read_with(conf: &str, more: &[(&str, &[u8])]) -> Result<Installation, String> {
        read_for(Placement::ThisMachine, conf, more)
    }

    fn read_for(placement: Placement, conf: &str, more: &[(&str, &[u8])]) -> Result<Installation, String> {
        let usual: [(&str, &[u8]); 5] = [
            ("/etc/m/m.conf", conf.as_bytes()),
            ("/etc/m/passwd", b"ann:$7$hash\n"),
            ("/etc/m/other", b"bob:$7$hash\n"),
            ("/etc/m/acl", b"topic a\n"),
            ("/etc/m/pem", b"a certificate"),
        ];
        let files = usual.iter().chain(more).map(|(path, bytes)| (path.into(), bytes.to_vec()));
        let files = Files(files.collect(), RefCell::default());
        let installation = mosquitto::read(Path::new("/etc/m/m.conf"), None, placement, &files);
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

    /// Summarizes the generated listeners as text: for each its address, `open` if it admits anonymous clients, and its `identity` setting.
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
            ("password_file passwd; socket_domain ipv4", "127.0.0.1:1883 open"),
            ("password_file passwd; allow_anonymous false", "127.0.0.1:1883, [::1]:1883"),
            (
                "allow_anonymous true; listener 1 0.0.0.0; bind_interface eth0; socket_domain ipv4",
                "127.0.0.1:1 open",
            ),
            (
                "listener 1 lo; protocol websockets; listener 2 eth0; protocol websockets; socket_domain ipv6",
                "127.0.0.1:1, [::1]:1, [::1]:2",
            ),
            ("listener 1 # a remark", "0.0.0.0:1, [::]:1"),
            ("max_connections 5; listener 1 ::1", "0.0.0.0:1883, [::]:1883, [::1]:1"),
            ("max_connections -1; listener 1 ::1", "[::1]:1"),
            ("max_connections 5; listener 1883 ::1", "[::1]:1883"),
            (
                "allow_anonymous true; acl_file acl; listener 1 ::1; use_username_as_clientid true; listener 2 ::1",
                "[::1]:2 open",
            ),
            (
                "password_file passwd; listener 1 ::1; listener 2 ::1; certfile pem; keyfile pem; use_identity_as_username true",
                "[::1]:1",
            ),
            (&format!("{tls}; use_subject_as_username true; acl_file acl"), "127.0.0.1:1883"),
            (
                "per_listener_settings true; listener 1 ::1; allow_anonymous true; plugin a.so; listener 2 ::1; allow_anonymous true",
                "[::1]:2 open",
            ),
            ("listener 1", "0.0.0.0:1, [::]:1"),
            (
                "allow_anonymous true; port 1; bind_address localhost; listener 2 ::",
                "127.0.0.1:1 open, [::]:2 open",
            ),
            ("allow_anonymous true; listener 1; bind_interface eth0; socket_domain ipv4", "127.0.0.1:1 open"),
            (
                "allow_anonymous true; listener 1 ::1; mount_point a/b/; listener 2 ::1; listener 0 /run/m",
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

    fn file(installation: &Installation, name: &str) -> Option<String> {
        installation.files.get(name).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    /// The users, as lines of a password file.
    fn users_of(installation: &Installation) -> Vec<String> {
        let line = |user: &quartet_broker::UserEdit| match &user.secret {
            Some(SecretEdit::Replace(SecretHash::Text(hash))) => format!("{}:{hash}", user.name),
            _ => user.name.to_string(),
        };
        installation.state.users.iter().map(line).collect()
    }

    /// Returns the outcome and text of the first report note whose `original` contains `words`.
    fn note<'a>(installation: &'a Installation, words: &str) -> (Outcome, &'a str) {
        let note = installation.notes.iter().find(|note| note.original.contains(words)).expect(words);
        (note.outcome, &note.text)
    }

    #[test]
    fn listener_that_admits_nobody_is_dropped_and_adds_no_password_file() {
        let installation =
            read("per_listener_settings true; listener 1 ::1; listener 2 ::1; allow_anonymous true");
        assert_eq!(
            (listeners(&installation, &[]).as_str(), file(&installation, "passwords")),
            ("[::1]:2 open", None)
        );
    }

    #[test]
    fn option_in_an_included_file_does_not_apply_to_a_listener_of_another_file() {
        let included: [(&str, &[u8]); 2] =
            [("/etc/m/d/a.conf", b"listener 2 ::1"), ("/etc/m/d/b.conf", b"allow_anonymous true")];
        let conf = "per_listener_settings true\nlistener 1 ::1\ninclude_dir d\npassword_file passwd";
        let installation = read_with(conf, &included).expect("read");
        assert_eq!(listeners(&installation, &[]), "[::1]:1");
        assert!(note(&installation, "allow_anonymous").1.contains("that port is gone"));
    }

    #[test]
    fn password_and_acl_file_plugins_are_imported_and_unknown_plugins_deny_all_access() {
        let (users, list) = (
            "/lib/mosquitto_password_file.so; plugin_opt_password_file passwd",
            r"C:\m\mosquitto_acl_file.dll; auth_opt_acl_file acl",
        );
        for conf in [
            format!(
                "listener 1 ::1; global_plugin {users}; plugin {list}; plugin mosquitto_persist_sqlite.so"
            ),
            format!(
                "plugin_load a {users}; plugin_load b {list}; plugin_load unused x.so; listener 1 ::1; plugin_use a; plugin_use b"
            ),
        ] {
            let installation = read(&conf);
            assert_eq!(users_of(&installation), ["ann:$7$hash"], "{conf}");
            assert_eq!(installation.files["access-list"], b"topic a\n");
            assert_eq!(note(&installation, "_file passwd").0, Outcome::Same);
            let settings = &table(&installation, &[])["settings"];
            assert_eq!(
                ["when_will_denied", "when_subscription_denied"].map(|key| settings[key].as_str()),
                [Some("drop"), Some("filter")]
            );
        }
        for guard in
            ["plugin x.so", "plugin mosquitto_password_file.so", "plugin_use lost", "clientid_prefixes a"]
        {
            let installation = read(&format!("password_file passwd; acl_file acl; listener 1 ::1; {guard}"));
            assert!(
                users_of(&installation).is_empty() && file(&installation, "passwords").is_some(),
                "{guard}"
            );
            assert_eq!(installation.files["access-list"], b"default deny\n");
            assert_eq!([guard, "acl_file"].map(|words| note(&installation, words).0), [Outcome::Missing; 2]);
        }
        let two = read(&format!("listener 1 ::1; password_file other; plugin {users}"));
        assert_eq!(listeners(&two, &[]), "127.0.0.1:1883");
    }

    #[test]
    fn allow_pattern_with_placeholder_inside_a_level_is_disabled_for_mosquitto_2_1() {
        let list: &[u8] = b"pattern a/x%c\npattern deny b/%u-\npattern read c/%c\ntopic read $share/g/d\n";
        let copy = |conf| {
            file(&read_with(conf, &[("/etc/m/list", list)]).expect("read"), "access-list").expect("a list")
        };
        let rest = "pattern deny b/%u-\npattern read c/%c\n# topic read $share/g/d\n";
        assert_eq!(copy("acl_file list"), format!("pattern a/x%c\n{rest}"));
        assert_eq!(
            copy("plugin mosquitto_acl_file.so\nplugin_opt_acl_file list"),
            format!("# pattern a/x%c\n{rest}")
        );
    }

    #[test]
    fn password_lines_that_mosquitto_ignores_are_skipped_without_leaking_secrets() {
        let odd: &[u8] =
            b"# K\xfcche\nsesame\nann:$6$old\nbob:sesame\neve:$2b$unknown\n ann : $7$new:remark\n";
        let installation =
            read_with("password_file C:\\Program Files\\m\\odd", &[("/etc/m/odd", odd)]).expect("read");
        assert_eq!(users_of(&installation), ["ann:$7$new"]);
        assert_eq!(["bob:", "eve:"].map(|user| note(&installation, user).0), [Outcome::Missing; 2]);
        assert!(!format!("{:?}", installation.notes).contains("sesame"));
        let many: String = (0..100).chain([7]).map(|user| format!("u{user}:$7$hash\n")).collect();
        let installation =
            read_with("password_file many", &[("/etc/m/many", many.as_bytes())]).expect("read");
        let users = users_of(&installation);
        assert!(users.len() == 99 && !users.contains(&"u7:$7$hash".to_owned()));
    }

    #[test]
    fn import_of_go_auth_files_allows_nothing_that_the_plugin_denied() {
        let passwords: &[u8] = b"ann:PBKDF2$sha512$100$c2FsdA==$aGFzaA==\nbob:$2y$10$of-another-hasher\na+b:PBKDF2$sha512$100$c2FsdA==$aGFzaA==\n";
        let list: &[u8] =
            b"topic read news/#\ntopic deny +/secret\npattern own/%u/#\nuser ann\ntopic #\ntopic read $SYS/#\nuser nobody\ntopic #\n";
        let conf = "listener 1 ::1\nauth_plugin /m/go-auth.so\nauth_opt_backends files\nauth_opt_files_password_path p\nauth_opt_files_acl_path l\n";
        let read =
            |conf: &str| read_with(conf, &[("/etc/m/p", passwords), ("/etc/m/l", list)]).expect("read");
        let installation = read(conf);
        assert_eq!(users_of(&installation), ["ann:$emqx$pbkdf2-sha512$100$c2FsdA==$aGFzaA=="]);
        assert_eq!(["bob:", "a+b:"].map(|user| note(&installation, user).0), [Outcome::Missing; 2]);
        let rights = AccessList::parse(&file(&installation, "access-list").expect("a list")).expect("a list");
        for (user, action, topic, allowed) in [
            ("ann", Action::Publish, "news/today", true),
            ("ann", Action::Receive, "$SYS/load", true),
            // In go-auth a general denial overrides a user's own rules, and its leading wildcard also matches `$SYS`.
            ("ann", Action::Publish, "news/secret", false),
            ("ann", Action::Receive, "$SYS/secret", false),
            ("cy", Action::Receive, "news/today", true),
            ("cy", Action::Publish, "news/today", false),
            ("cy", Action::Publish, "own/cy/a", true),
            ("nobody", Action::Publish, "news/today", false),
        ] {
            let decision =
                rights.decide(Subject::new(user, "c"), action, &topic.try_into().expect("a topic"));
            assert_eq!(decision.allowed, allowed, "{user} {action:?} {topic}");
        }
        assert_eq!(
            users_of(&read(&format!("{conf}auth_opt_hasher bcrypt"))),
            ["bob:$2b$10$of-another-hasher"]
        );
        for unknown in ["auth_opt_backends files, postgres", "auth_opt_check_prefix true"] {
            let closed = read(&format!("{conf}{unknown}"));
            assert!(
                users_of(&closed).is_empty() && closed.files["access-list"] == b"default deny\n",
                "{unknown}"
            );
        }
    }

    #[test]
    fn certificates_are_used_in_place_locally_and_copied_for_other_machines() {
        let conf = "listener 1 ::1\ncertfile /etc/m/pem\nkeyfile /mosquitto/pem\nconnection b\naddress h\nbridge_cafile pem\ntopic a";
        let here = read_with(conf, &[]).expect("read");
        assert_eq!(table(&here, &[])["listener"][0]["certificate"].as_str(), Some("/etc/m/pem"));
        assert_eq!(here.symbolic_links["link-secrets/b-authority"], Path::new("/etc/m/pem"));
        assert_eq!(
            ["certfile", "keyfile"].map(|words| note(&here, words).0),
            [Outcome::Same, Outcome::Differs]
        );
        let away = read_for(Placement::Elsewhere, conf, &[]).expect("read");
        assert_eq!(table(&away, &[])["listener"][0]["certificate"].as_str(), Some("tls/1.crt"));
        assert!(
            away.followed.is_empty()
                && ["tls/1.crt", "link-secrets/b-authority"]
                    .iter()
                    .all(|name| away.files.contains_key(*name))
        );
        assert_eq!(["certfile", "bridge_cafile"].map(|words| note(&away, words).0), [Outcome::Differs; 2]);
    }

    #[test]
    fn report_flags_differences_that_clients_notice_even_for_unconfigured_defaults() {
        let installation = read(
            "pid_file p; log_dest file l; log_dest topic; listener 1 ::1; certfile pem; keyfile pem; password_file passwd",
        );
        for (words, wanted) in [
            ("pid_file", Outcome::Same),
            ("log_dest file", Outcome::Same),
            ("log_dest topic", Outcome::Missing),
            ("cipher suites", Outcome::Differs),
            ("limit for connections", Outcome::Differs),
            ("continue a session", Outcome::Differs),
        ] {
            assert_eq!(note(&installation, words).0, wanted, "{words}");
        }
        let large = table(
            &read(
                "global_max_connections 30000; listener 1; max_connections 50000; persistent_client_expiration 90s",
            ),
            &[],
        );
        assert_eq!(large["limits"]["maximum_connections"], 30000.into());
        assert_eq!(large["settings"]["maximum_session_expiry"].as_str(), Some("90 s"));
    }

    #[test]
    fn listener_addresses_are_rewritten_to_the_address_of_each_node() {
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
    fn each_option_line_of_main_and_included_files_gets_one_report_note() {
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
        let settings = r#"{ maximum_inflight = 20, maximum_queued_messages = 7, maximum_session_expiry = "14 d", when_queue_full = "drop-newest" }"#;
        assert_eq!(table(&installation, &[])["settings"].to_string(), settings);
    }

    #[test]
    fn invalid_configuration_fails_with_an_error_that_names_line_and_cause() {
        for (conf, wanted) in [
            ("listener x", "m.conf:1: listener: write a port"),
            ("listener 1 nowhere", "its host has no address"),
            ("user a\nallow_anonymous yes", "m.conf:2: allow_anonymous: write true or false"),
            ("acl_file /lost", "there is no such file"),
            ("listener 1\ncertfile pem", "both certfile and keyfile"),
            ("topic a", "write `connection NAME` before it"),
            ("connection a", "no address"),
            ("[node]\naddress = \"a\"", "no configuration of Mosquitto"),
            ("listeners.tcp.default {\n  max_connections = 1024\n}", "emqx ctl data export"),
            ("listener.tcp.default = 127.0.0.1:1883\nmax_inflight_messages = 20", "VerneMQ"),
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
             topic up/# out 1; topic # in 2 here/ there/; topic a/+ both 2 here/ there/; topic \"\" out 2 x+ y",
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
                format!(r#"my-hub-2 {{"filters":["up/#"],"maximum_qos":1,{to}}}"#),
                format!(r#"my-hub {{"client_id":"pi.my.hub",{both},"retired_filters":["there/a/+"],{to}}}"#),
            ]
        );
        assert!(
            installation
                .notes
                .iter()
                .any(|note| note.original.ends_with("x+ y") && note.outcome == Outcome::Missing)
        );
    }

    #[test]
    fn bridge_prefixes_that_end_inside_a_topic_level_are_extended_to_whole_levels() {
        for (topic, wanted) in [
            (
                r#"/devices/# out 2 "" site"#,
                r#""filters":["/devices/#"],"local_prefix":"/","remote_prefix":"site/""#,
            ),
            ("up/+ out 2 a_ b/", r#""filters":["a_up/+"],"local_prefix":"a_up/","remote_prefix":"b/up/""#),
            (r#""" out 2 ping s/ut"#, r#""filters":["ping"],"local_prefix":"ping/","remote_prefix":"s/ut/""#),
            (r#"x out "" """#, r#""filters":["x"],"maximum_qos":1,"to""#),
            ("$aws/# in 2", r#""remote_filters":["$aws/#"]"#),
        ] {
            let installation = read(&format!("connection b; address h; topic {topic}"));
            let LinkChange::Define { definition, .. } =
                &installation.state.links.first().expect(topic).define
            else {
                panic!("{topic}")
            };
            assert!(definition.contains(wanted), "{definition}");
        }
        assert_eq!(
            note(&read("connection b; address h; topic $SYS/# in 2"), "topic $SYS").0,
            Outcome::Missing
        );
    }

    /// Builds a `mosquitto.db` with one session, a subscription, and a message at each handshake step. `native` and `padding` give the byte
    /// order and struct padding of the machine that writes it.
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
    fn database_gives_the_same_state_in_any_byte_order_and_padding() {
        let broker = build(&database(u64::to_le_bytes, &[0; 4])).expect("read");
        let found = broker.statistics();
        // The expired message is kept where it is in flight, and dropped where it is only queued. The client's QoS 2 message that awaits
        // PUBREL is routed.
        assert_eq!(
            (found.inflight, found.queued_messages, found.unreleased, found.retained_messages),
            (2, 2, 1, 1)
        );
        assert_eq!(build(&database(u64::to_be_bytes, &[])), Ok(broker));
    }

    #[test]
    fn database_with_zeroed_tail_is_rejected_and_the_error_gives_the_intact_length() {
        let whole = database(u64::to_le_bytes, &[0; 4]);
        // Always zero at least the whole last record, which has 16 bytes.
        for kept in 40..=whole.len() - 16 {
            let zeroed = [&whole[..kept], &vec![0; whole.len() - kept]].concat();
            let said = build(&zeroed).expect_err("refused");
            let length = said
                .split_once("head -c ")
                .and_then(|(_, rest)| rest.split(' ').next()?.parse().ok())
                .expect(&said);
            assert!(
                said.contains("only zeros") && length <= kept && build(&whole[..length]).is_ok(),
                "{kept}: {said}"
            );
        }
    }

    #[test]
    fn report_distinguishes_unwritten_empty_disabled_and_sqlite_databases() {
        let said = |conf, files: &[(&str, &[u8])]| {
            note(&read_with(conf, files).expect("read"), "the database").1.to_owned()
        };
        assert!(said("persistence true", &[]).contains("not written it yet"));
        assert!(said("persistence true", &[("/etc/m/mosquitto.db", b"")]).contains("it is empty"));
        assert!(said("persistence false", &[]).contains("sessions stay behind"));
        assert!(said("plugin mosquitto_persist_sqlite.so", &[]).contains("SQLite"));
    }

    #[test]
    fn corrupted_database_is_rejected_or_gives_a_state_that_meets_all_invariants() {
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

    #[test]
    fn file_of_this_machine_is_not_taken_for_the_one_beside_a_copied_configuration() {
        let files: [(&str, &[u8]); 7] = [
            ("/srv/passwd", b"eve:$7$hash\n"),
            ("/srv/conf.d/README", b""),
            ("/etc/m/conf.d/a.conf", b"listener 1\n"),
            ("/srv/mosquitto.db", b""),
            ("/etc/m/mosquitto.db", b""),
            ("/srv/pem", b"a certificate"),
            ("/srv/only", b"eve:$7$hash\n"),
        ];
        for (conf, name) in [
            ("password_file /srv/passwd", "passwd"),
            ("include_dir /srv/conf.d", "conf.d"),
            ("persistence true\npersistence_location /srv/", "mosquitto.db"),
            ("listener 1\ncertfile /srv/pem\nkeyfile pem", "pem"),
        ] {
            let said = read_with(conf, &files).expect_err(conf);
            assert!(said.contains(&format!("/srv/{name} of this machine, or /etc/m/{name} ")), "{said}");
        }
        for (named, read) in [
            ("/etc/m/passwd", "/etc/m/passwd"),
            ("/gone/passwd", "/etc/m/passwd"),
            ("/srv/only", "/srv/only"),
        ] {
            let line = format!("password_file {named}");
            let installation = read_with(&line, &files).expect("one file");
            assert_eq!(note(&installation, &line).1, format!("users of the cluster: 1, from {read}"));
        }
    }

    #[test]
    fn installed_configuration_means_the_files_that_it_names() {
        let files = [
            ("/etc/mosquitto/mosquitto.conf", "password_file /srv/passwd"),
            ("/etc/mosquitto/passwd", ""),
            ("/srv/passwd", "ann:$7$hash"),
        ];
        let machine = Files(files.map(|(path, text)| (path.into(), text.into())).into(), RefCell::default());
        let installation = mosquitto::read(Path::new(files[0].0), None, Placement::ThisMachine, &machine);
        assert!(note(&installation.expect("read"), files[0].1).1.ends_with("1, from /srv/passwd"));
    }
}
