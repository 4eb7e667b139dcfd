//! Compares `quartet pub`, `sub`, `rr` and `passwd` with Mosquitto's programs: the same shell command must give the same output, and the
//! expected exit code.
//!
//! In a line, `$PUB`, `$SUB`, `$RR` and `$PASSWD` are the programs, and `pub`, `sub` and `rr` call them with the broker's address. `$T` is a
//! fresh topic.

use std::net::IpAddr;
use std::os::unix::fs::symlink;
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use quartet_tests::{
    Certificates, Cluster, ClusterOptions, Finished, LIMIT, Loopback, package, quartet_binary, story, unique,
};
use tempfile::TempDir;
use tokio::process::Command;

use crate::clients::beside::Beside;

/// A test case: a shell command, text that its output must contain, its exit code with Mosquitto's clients, and its exit code with `quartet
/// pub` and `sub`.
type Case = (&'static str, &'static str, i32, Option<i32>);

/// Marks a case that relies on a default of Mosquitto. Quartet only has that default when it is run through a symbolic link such as
/// `mosquitto_pub`, so the case is skipped for the `quartet` subcommands.
const LINKS_ONLY: Option<i32> = None;

const PRELUDE: &str = r#"
set -eo pipefail
pub() { $PUB -h $H -p 1883 "$@"; }
sub() { $SUB -h $H -p 1883 "$@"; }
rr() { $RR -h $H -p 1883 "$@"; }
keep() { pub -r -q 2 "$@"; }
scripted() { python3 "$TESTS/clients/scripted_broker.py" "$@"; }
timeless() { sed -E 's/"[0-9-]{10}T[0-9:]{8}\.[0-9]{6}Z?\+0530"/TIME/'; }
AT="-h 127.0.0.1 -p PORT -i me"
CA="--cafile authority.pem"
ALL="-D publish user-property k v -D publish content-type ct -D PUBLISH user-property k -1 -D publish correlation-data cd
     -D publish response-topic rt -D publish payload-format-indicator 1"
"#;

#[rustfmt::skip]
const MESSAGES: &[Case] = &[
    (r"keep -t $T -m $'-\xff'; sub -t $T -C 1 -v -N | od -An -tx1 | tr -d '\n' | tail -c 8", "20 2d ff", 0, Some(0)),
    (r"printf 'a\n\0' | keep -t $T -s; sub -t $T -C 1 -F '%x %X %l'", "610a00 610A00 3\n", 0, Some(0)),
    (r"keep -t $T -m hi; sub -t $T -C 1 -q 1 -F '%t|%q%r%m|%5p|%-5p|%05l|%-05l|%5.2t|%3C|%03E|%%@@\\\0\a\e\n\r\t\v'", "|111|   hi|hi   |00002|", 0, Some(0)),
    ("keep -t $T -m hi; sub -t $T -C 1 -F '%I %U @F @T @x @N @Z' | tr 0-9 0", "0000-00-00T00:00:00+0000 0000000000.000000000", 0, Some(0)),
    ("keep -t $T -m hi $ALL; sub -t $T -C 1 -D subscribe subscription-identifier 7 -F '%C %D %F %P %R %S'", "ct cd 1 k:v k:-1 rt 7", 0, Some(0)),
    ("keep -t $T -m hi -D publish message-expiry-interval 999; sub -t $T -C 1 -V 5 -F %E | cut -c1", "9", 0, Some(0)),
    (r#"keep -t $T -m $'"é\\\n\1' $ALL; sub -t $T -C 1 -q 1 -V 5 -F %j | timeless"#, r#""payload":"\"é\\\n\u0001"}"#, 0, Some(0)),
    (r#"keep -t $T -m '{"z": 1.5, "a":[1,{"x":null},[],{}], "s":"\" ,{\\"}'; (sub -t $T -C 1 -F %J; sub -t $T -C 1 -F %J --pretty) | timeless"#, "\t\"z\":\t1.5,\n", 0, Some(0)),
    ("keep -t $T -m '{'; sub -t $T -C 1 -F '<%J>'", "<>", 0, Some(0)),
    ("keep -t $T/a -m a; keep -t $T/b -m b; sub -t $T/a -t $T/b -T +/a -C 1", "b\n", 0, Some(0)),
    ("keep -t $T -m old; sub -t $T -R -C 1 -W 1", "", 27, Some(1)),
    ("keep -t $T -m old; sub -t $T --retained-only | { read -r first; echo $first; pub -t $T -m new; cat; }", "old\n", 0, Some(0)),
    ("sub -i $T -c -q 2 -t $T -E; seq 30 | pub -t $T -q 2 -l -M 5; sub -i $T -c -q 2 -t $T -C 30", "29\n30\n", 0, Some(0)),
    ("s=\"-i $T -c -q 1 -V 5 -x -1 -t $T\"; sub $s -t $T/u -E; sub $s -U $T/u -E; pub -q 1 -t $T/u -m u; pub -q 1 -t $T -m r --repeat 2 --repeat-delay 0.01; sub $s -C 2", "r\nr\n", 0, Some(0)),
    ("sub -i $T -c -q 1 -t $T -E; for v in -v ''; do pub -q 1 -t $T -n; sub -i $T -c -q 1 -t $T -C 1 $v; done", "TOPIC (null)\n", 0, LINKS_ONLY),
    ("pub -d -i $T -V 5 -t $T -m hi -q 2 -r; sub -d -i $T -V 5 -t $T -q 2 -C 1 | grep -vx hi", "sending PUBCOMP (m1)", 0, Some(0)),
    ("pub -d -i $T -t $T -n --repeat 2; pub -d -i $T -t $T -n -q 1", "(d0, q0, r0, m2, 'TOPIC', ... (0 bytes))", 0, LINKS_ONLY),
    ("sub -d -I pre- -t $T -E --nodelay | sed -E 's/pre-[0-9]+/ID/'", "Client ID received SUBACK", 0, Some(0)),
    ("$PUB -L mqtts://$H/$T/a $CA -r -q 1 -m tls; $SUB -L mqtt://$H/$T/# -C 1", "tls", 0, Some(0)),
    ("$PUB -h $H --capath hashed --tls-alpn mqtt --tls-version tlsv1.3 -t $T -n -q 1", "", 0, Some(0)),
    ("SSL_CERT_FILE=authority.pem pub -p 8883 --tls-use-os-certs -t $T -n -q 1", "", 0, Some(0)),
    ("SSL_CERT_FILE=authority.pem pub -p 8883 -t $T -n -q 1", "", 0, LINKS_ONLY),
    ("pub -p 8884 $CA --cert press.pem --key press.key --keyform pem -t $T -n -q 1", "", 0, Some(0)),
];

#[rustfmt::skip]
const AT_MOSQUITTO: &[Case] = &[
    ("sub -t $T -W 1 2>&1", "Timed out\n", 27, LINKS_ONLY),
    ("pub -t $T -n -u ann -P -secret; $SUB -L mqtt://ann:-secret@$H/$T -E", "", 0, Some(0)),
    ("pub -t $T -n -u ann --pw wrong --quiet 2>&1", "", 5, Some(1)),
    ("sub -t $T -u ann -P wrong -V 5", "", 135, Some(1)),
    ("pub -t '$SYS/x' -n -q 1 -V 5", "", 0, Some(1)),
    ("pub -p 1 -t $T -n", "", 1, Some(1)),
    ("pub -t $T -s", "", 1, Some(1)),
    ("pub -t $T -n --cafile missing", "", 1, Some(1)),
    ("pub -t 'a/#' -n", "", 1, Some(2)),
    ("pub -t $T -n -D publish colour red", "", 1, Some(2)),
    ("sub -t $T -F %z", "", 1, Some(2)),
    ("sub -t $T -c", "", 1, Some(2)),
    ("sub -t $T -R --retained-only", "", 1, Some(2)),
    ("$PUB --unix socket -t $T -r -q 1 -m unix; sub -t $T -C 1", "unix", 0, Some(0)),
    ("pub -p 8885 --cafile self.pem -t $T -n", "", 0, Some(0)),
    ("pub -p 8886 $CA --insecure -t $T -n", "", 0, Some(0)),
    (r"keep -t $T -m hi; mkdir $T; printf '# all\n-p 1\n-F <%%p %%l>\n-N\n' > $T/mosquitto_sub; XDG_CONFIG_HOME=$T sub -t $T -C 1", "<hi 2>", 0, LINKS_ONLY),
];

#[rustfmt::skip]
const REQUESTS: &[Case] = &[
    ("s=\"-i $T -c -q 1 -V 5 -t $T/ask\"; sub $s -E; (to=$(sub $s -C 1 -F '%R -m %p,%C'); pub -t $to) &
      rr -t $T/ask -e $T/answer -q 1 -m hi -D publish content-type ct -v", "TOPIC/answer hi,ct\n", 0, Some(0)),
    ("rr -t $T -e $T -m echo -V 311 -N", "echo", 0, Some(0)),
    ("keep -t $T/answer -m old; rr -t $T -e $T/answer -n -F '%r %p'", "1 old\n", 0, Some(0)),
    ("rr -t $T -e $T/answer -n -W 1", "", 27, Some(1)),
    ("rr -t $T -e $T -n -u ann -P wrong", "", 135, Some(1)),
    ("rr -t $T -e $T -n -D publish response-topic other", "", 1, Some(2)),
    ("rr -t $T -e $T", "", 1, Some(2)),
];

/// Test cases for `passwd`. They compare the resulting password file, and discard what `quartet passwd` prints.
#[rustfmt::skip]
const PASSWORD_FILES: &[Case] = &[
    ("{ $PASSWD -c -b $T ann a; $PASSWD -b $T bob -b0b; $PASSWD -b $T ann b; } >/dev/null; cut -d: -f1 $T", "ann\nbob\n", 0, Some(0)),
    ("{ $PASSWD -c -b $T ann a; $PASSWD -b -c $T bob b; $PASSWD -b $T eve e; $PASSWD -D $T eve; } >/dev/null; cut -d: -f1 $T", "bob\n", 0, Some(0)),
    ("$PASSWD -c -b $T ann a; $PASSWD -H sha512 -b $T bob b; cut -d$ -f1,2 $T", "ann:$7\nbob:$6\n", 0, LINKS_ONLY),
    ("printf 'ann:plain\\nbob:plain\\n' >$T; $PASSWD -U $T >/dev/null; cut -d$ -f1 $T", "ann:\nbob:\n", 0, Some(0)),
    ("$PASSWD -c -b $T ann", "", 1, Some(2)),
    ("$PASSWD -c -b $T a:b c", "", 1, Some(1)),
];

#[rustfmt::skip]
const PACKETS: &[Case] = &[
    ("scripted plain $PUB $AT -A $H -t t -m m -c -k 9 -u u -P p --will-topic w --will-payload gone --will-qos 1 --will-retain", "'e0'", 0, LINKS_ONLY),
    ("scripted plain $PUB $AT -t t -m m -c -x 9 -D connect receive-maximum 3 -D connect maximum-packet-size 99 -D connect user-property a b \
      -D connect request-problem-information 0 -D connect request-response-information 1 -D disconnect session-expiry-interval 4 \
      --will-topic w -D will will-delay-interval 5 -D will content-type c -D publish topic-alias 1 $ALL", "'e0'", 0, LINKS_ONLY),
    ("scripted plain $SUB $AT -c -x 9 -t t -U u -E --nodelay --retain-as-published -D connect receive-maximum 3 -D connect topic-alias-maximum 1 \
      -D subscribe user-property a b -D unsubscribe user-property c d -D disconnect session-expiry-interval 4", "'a2'", 0, Some(0)),
    ("scripted proxy $SUB --proxy socks5h://a%25b:c@127.0.0.1:PORT -h broker.invalid -i me -V 311 -t t -E", "b'a%b', b'c'", 0, Some(0)),
    ("scripted busy $PUB $AT -t t -n", "", 3, LINKS_ONLY),
    ("scripted closes $PUB $AT -t t -n -q 2", "", 7, LINKS_ONLY),
    ("scripted denies $SUB $AT -t t -V 311", "", 0, Some(1)),
];

/// Flags with which TLS must fail, each with the advice that Quartet's error must contain. Mosquitto's exact exit code is not compared,
/// because it depends on timing.
const TLS_FAILURES: &[(&str, &str)] = &[
    ("-p 8883 --cafile self.pem", "--cafile"),
    ("-p 8883 --cafile self.pem --insecure", "--cafile"),
    ("-p 8883 --tls-use-os-certs", "--cafile"),
    ("-p 8883 --capath .", "openssl rehash"),
    ("-p 8884 $CA", ""),
    ("-p 8884 $CA --cert press.pem --key self.key", "does not belong to --key"),
    ("-p 8885 $CA", "--cafile"),
    ("-p 8886 $CA", "--insecure"),
    ("-p 8887 $CA --insecure", "expired"),
    ("-p 8887 --cafile other-expired.pem --insecure", "expired"),
    ("-p 8888 --cafile misnamed.pem", "--insecure"),
    ("-p 1883 $CA", "does this port speak TLS?"),
];

#[derive(Clone, Copy, Debug)]
enum Programs {
    Mosquitto,
    Links,
    Quartet,
}

/// The environment for the shell commands: a directory with certificates and `mosquitto_*` symbolic links to `quartet`, and a loopback
/// address for a broker.
struct Shell {
    home: TempDir,
    loopback: Loopback,
}

impl Shell {
    async fn prepare() -> Result<Self> {
        let shell = Self { home: tempfile::tempdir()?, loopback: Loopback::take()? };
        let certificates = Certificates::begin(shell.home.path())?;
        certificates.cert(&["node", "broker", &shell.host().to_string()])?;
        certificates.cert(&["node", "other", "other.invalid"])?;
        certificates.cert(&["client", "press"])?;
        certificates.expired("other")?;
        for name in ["mosquitto_pub", "mosquitto_sub", "mosquitto_rr", "mosquitto_passwd", "quartet"] {
            symlink(quartet_binary()?.canonicalize()?, shell.home.path().join(name))?;
        }
        let line = r#"
            mkdir hashed; cp authority.pem hashed; openssl rehash hashed
            sign() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $1.key -out $1.pem -subj /CN=$2; }
            sign self $H; sign misnamed other.invalid
            echo ann:-secret > passwords; mosquitto_passwd -U passwords"#;
        shell.output(line).await?;
        Ok(shell)
    }

    fn host(&self) -> IpAddr {
        self.loopback.port(0).ip()
    }

    async fn run(&self, programs: Programs, line: &str) -> Result<Finished> {
        let prefix = match programs {
            Programs::Mosquitto => "mosquitto_",
            Programs::Links => "./mosquitto_",
            Programs::Quartet => "./quartet ",
        };
        let topic = unique("topic");
        // `timeout` ends the programs that the shell has started too.
        let mut command = Command::new("timeout");
        command
            .args(["60", "bash", "-c", &format!("{PRELUDE}{line}")])
            .current_dir(&self.home)
            .stdin(Stdio::null());
        command.env("PUB", format!("{prefix}pub")).env("SUB", format!("{prefix}sub"));
        command.env("RR", format!("{prefix}rr")).env("PASSWD", format!("{prefix}passwd"));
        command.env("H", self.host().to_string()).env("T", &topic).env("TESTS", package());
        let output = command.env("XDG_CONFIG_HOME", "none").env("TZ", "IST-5:30").output().await?;
        let text = |bytes| String::from_utf8_lossy(bytes).replace(&topic, "TOPIC");
        Ok(Finished {
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        })
    }

    /// The output of a line that must succeed with `quartet pub` and `sub`.
    async fn output(&self, line: &str) -> Result<String> {
        Ok(self.run(Programs::Quartet, line).await?.expect_code(0).context(line.to_owned())?.stdout)
    }

    async fn compare(&self, cases: &[Case]) -> Result<()> {
        let mut differences = Vec::new();
        for &(line, part, their_code, our_code) in cases {
            let theirs = self.run(Programs::Mosquitto, line).await?;
            if theirs.code != Some(their_code) || !theirs.stdout.contains(part) {
                differences.push(format!("{line}\n  expected {their_code} and {part:?}: {theirs:?}"));
            }
            for (programs, code) in [(Programs::Links, Some(their_code)), (Programs::Quartet, our_code)] {
                if code.is_none() {
                    continue;
                }
                let ours = self.run(programs, line).await?;
                if ours.code != code || ours.stdout != theirs.stdout {
                    differences.push(format!("{line}\n  Mosquitto: {theirs:?}\n  {programs:?}: {ours:?}"));
                }
            }
        }
        ensure!(differences.is_empty(), "{}", differences.join("\n"));
        Ok(())
    }

    async fn start_mosquitto(&self) -> Result<Beside> {
        let host = self.host();
        // Without `user root`, a Mosquitto started as root would switch to a user that cannot read this directory.
        let mut text = format!(
            "user root\nset_tcp_nodelay true\nallow_anonymous true\npassword_file passwords\nlistener 0 socket\nlistener 1883 {host}\n"
        );
        for (port, name) in [
            (8883, "broker"),
            (8885, "self"),
            (8886, "other"),
            (8887, "other-expired"),
            (8888, "misnamed"),
            (8884, "broker"),
        ] {
            let key = name.trim_end_matches("-expired");
            text += &format!("listener {port} {host}\ncertfile {name}.pem\nkeyfile {key}.key\n");
        }
        text += "cafile authority.pem\nrequire_certificate true\n";
        std::fs::write(self.home.path().join("mosquitto.conf"), text)?;
        let broker = Beside::start(
            "mosquitto",
            Command::new("mosquitto").args(["-c", "mosquitto.conf"]).current_dir(&self.home),
        )?;
        broker.says(" running", 1).await?;
        Ok(broker)
    }

    async fn start_quartet(&self) -> Result<Cluster> {
        let home = self.home.path().display();
        let tls = format!("tls = true\ncertificate = '{home}/broker.pem'\nkey = '{home}/broker.key'\n");
        let mutual =
            format!("{tls}client_certificate = 'required'\nclient_authority = '{home}/authority.pem'");
        let websocket = "protocol = 'websocket'";
        let secure_websocket = format!("{tls}{websocket}");
        let listeners =
            [(1883, ""), (8883, &tls), (8884, &mutual), (8080, websocket), (8443, &secure_websocket)];
        let toml = listeners
            .map(|(port, more)| {
                format!(
                    "[[listener]]\naddress = '{}'\nanonymous = 'allow'\n{more}\n",
                    self.loopback.port(port)
                )
            })
            .concat();
        Cluster::start_with(ClusterOptions { nodes: 1, toml, ..ClusterOptions::default() }).await
    }
}

#[test]
fn both_do_the_same_at_mosquitto() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        let _broker = shell.start_mosquitto().await?;
        shell.compare(&[MESSAGES, AT_MOSQUITTO].concat()).await?;
        for (flags, advice) in TLS_FAILURES {
            let line = format!("pub -t $T -n -q 1 {flags}");
            let (theirs, ours) =
                (shell.run(Programs::Mosquitto, &line).await?, shell.run(Programs::Links, &line).await?);
            let fails = theirs.code != Some(0) && matches!(ours.code, Some(1 | 7 | 8));
            ensure!(fails && ours.stderr.contains(advice), "{line}: {theirs:?}, {ours:?}");
        }
        Ok(())
    })
}

#[test]
fn quartet_and_mosquitto_clients_print_the_same_against_a_quartet_broker() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        let _cluster = shell.start_quartet().await?;
        shell.compare(MESSAGES).await
    })
}

#[test]
fn quartet_rr_and_passwd_behave_like_mosquitto_rr_and_mosquitto_passwd() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        shell.output("$PASSWD -b -H sha512 passwords six 6; $PASSWD -b -I 500 passwords seven 7").await?;
        let _broker = shell.start_mosquitto().await?;
        shell.compare(&[REQUESTS, PASSWORD_FILES].concat()).await?;
        shell.output("pub -u six -P 6 -t $T -n; pub -u seven -P 7 -t $T -n").await?;
        // These cases cannot be compared: `mosquitto_rr` 2.0.11 ignores -R and -s, and keeps waiting after its request is rejected.
        let output = shell.output("keep -t $T -m old; printf new | rr -t $T -e $T -s -R -q 2").await?;
        ensure!(output == "new\n", "{output}");
        let refused = shell.run(Programs::Links, "rr -t '$SYS/x' -e $T -n -q 1").await?.expect_code(1)?;
        ensure!(refused.stderr.contains("refuses the request"), "{refused:?}");
        Ok(())
    })
}

#[test]
fn quartet_and_mosquitto_clients_send_the_same_packets() -> Result<()> {
    story(LIMIT, async { Shell::prepare().await?.compare(PACKETS).await })
}

#[test]
fn quartet_clients_recognize_every_flag_in_the_help_of_mosquitto_clients() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        for command in ["pub", "sub", "rr"] {
            let help = shell.run(Programs::Mosquitto, &format!("mosquitto_{command} --help")).await?.stdout;
            let mut flags: Vec<&str> = help.split([' ', '\n', '[', ']', '{', '}', ',', '.']).collect();
            flags.retain(|word| word.starts_with('-') && word.contains(char::is_alphabetic));
            flags.sort_unstable();
            flags.dedup();
            ensure!(flags.len() > 40, "{help}");
            for flag in flags {
                // With just one flag, the command lacks a value or a topic, so it exits before connecting.
                let said = shell.run(Programs::Quartet, &format!("{command} {flag}")).await?.stderr;
                ensure!(!said.contains("unexpected argument"), "{command} {flag}: {said}");
            }
        }
        for flags in
            ["--psk 00 --psk-identity a", "--ciphers ALL", "--tls-engine a", "--keyform engine", "-S"]
        {
            let refused =
                shell.run(Programs::Quartet, &format!("pub -t a -n {flags}")).await?.expect_code(2)?;
            ensure!(refused.stderr.contains("not supported; "), "{refused:?}");
        }
        Ok(())
    })
}

/// `mosquitto_sub` 2.0.11 fails at these features, so `quartet sub` is tested without a comparison.
#[test]
fn quartet_sub_supports_remove_retained_random_filter_and_topic_aliases() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        let _broker = shell.start_mosquitto().await?;
        // Use 30 retained messages, more than the 20 removals that may be in flight at once.
        let line = "for n in $(seq 30); do keep -t $T/$n -m $n; done; keep -t $T -m end
            sub -t $T/+ -T +/7 --remove-retained --retained-only | wc -l
            sub -t $T/+ -t $T -C 2 --random-filter 100";
        let output = shell.output(line).await?;
        ensure!(output == "29\n7\nend\n", "{output}");
        let line = "sub -i $T -c -q 1 -t $T -E; seq 200 | pub -q 1 -t $T -l
            sub -i $T -c -q 1 -t $T -C 200 --random-filter 50";
        let printed = shell.output(line).await?.lines().count();
        ensure!((30..170).contains(&printed), "{printed} of 200");
        let line = "scripted aliases $SUB $AT -t t -C 2 -F '%A %t %p' -D connect topic-alias-maximum 1";
        let output = shell.output(line).await?;
        ensure!(output.starts_with("1 t one\n1 t two\n"), "{output}");
        Ok(())
    })
}

#[test]
fn pub_sub_and_bench_work_over_tls_and_websockets() -> Result<()> {
    story(LIMIT, async {
        let shell = Shell::prepare().await?;
        let _cluster = shell.start_quartet().await?;
        shell.output("head -c 200000 /dev/urandom > large").await?;
        for route in ["-p 8883 $CA", "-p 8080 --ws", "-p 8443 -L wss://$H $CA"] {
            shell
                .output(&format!("keep {route} -t $T -f large; sub {route} -t $T -q 2 -C 1 -N | cmp - large"))
                .await?;
        }
        for (targets, mark) in [
            ("$H:8884 $CA --cert press.pem --key press.key", "5.0, TLS"),
            ("ws://$H:8080", "WebSocket\n"),
            ("wss://$H:8443/mqtt $CA --size 40000", "WebSocket, TLS"),
        ] {
            let report = shell
                .output(&format!(
                    "./quartet bench --clients 2 --window 5 --duration 300ms --warm-up 0s --targets {targets}"
                ))
                .await?;
            ensure!(report.contains(mark) && report.contains("0 lost, 0 doubled"), "{report}");
        }
        Ok(())
    })
}
