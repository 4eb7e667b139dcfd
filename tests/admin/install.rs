//! Tests the `install` script that `quartet init` generates for each node. A directory stands in for each machine, and no system users or
//! services are used.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use quartet_tests::{Authority, LIMIT, Loopback, NodeProcess, quartet_binary, story, until};
use tempfile::TempDir;

/// Shell functions available to every test script. `put N` runs the `install` script of node N, and `on N COMMAND` runs a `quartet` command
/// against that node.
const PRELUDE: &str = r#"
PATH=$PWD/bin:$PATH certs=quartet-cluster/certs
put() { quartet-cluster/n$1/install; }
on() { QUARTET_CONFIG=m$1/etc/quartet/quartet.toml quartet "${@:2}"; }
refused() { if "${@:2}" >said 2>&1; then return 1; fi; cat said; grep -q "$1" said; }
"#;

/// A script that runs `quartet init` and installs three nodes. It patches each `install` to stop before starting a service, and to reload
/// its node instead of waiting for it.
const WRITE: &str = r#"
mkdir bin; ln -s "$PROGRAM" bin/quartet
printf '#!/bin/sh\necho 0\n' >bin/id; chmod +x bin/id
quartet init $flags --host localhost --node n1=$1 --node n2=$2 --node n3=$3
for n in 1 2 3; do
  sed -i -E "s#^    sleep 1#quartet reload --config /etc/quartet/quartet.toml || true#; s#/(etc|var/lib)/quartet#$PWD/m$n&#g
    s/ -[og] quartet//g; /^command -v systemctl/,\$d" quartet-cluster/n$n/{install,quartet.toml}
  put $n
done
"#;

struct Site {
    home: TempDir,
    hosts: [Loopback; 3],
}

impl Site {
    fn new() -> Result<Self> {
        Ok(Self {
            home: tempfile::tempdir()?,
            hosts: [Loopback::take()?, Loopback::take()?, Loopback::take()?],
        })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Runs a script, whose arguments are the addresses of the nodes.
    async fn run(&self, script: &str) -> Result<()> {
        let mut bash = tokio::process::Command::new("bash");
        bash.args(["-exc", &format!("exec >&2{PRELUDE}{script}"), "bash"])
            .args(self.hosts.iter().map(|host| host.port(0).ip().to_string()));
        let done = bash
            .env("PROGRAM", quartet_binary()?)
            .current_dir(&self.home)
            .kill_on_drop(true)
            .output()
            .await?;
        ensure!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
        Ok(())
    }

    async fn start(&self, number: u8) -> Result<NodeProcess> {
        let [config, log] =
            ["etc/quartet/quartet.toml", "log"].map(|name| self.path(&format!("m{number}/{name}")));
        let mut node = NodeProcess::new(&format!("n{number}"), config, log, Vec::new());
        node.start()?;
        until("it answers", || async { self.run(&format!("on {number} reload")).await.map(|()| true) })
            .await?;
        Ok(node)
    }
}

#[test]
fn install_validates_the_files_that_the_node_will_actually_use() -> Result<()> {
    story(LIMIT, async {
        let site = Site::new()?;
        let public = Authority::new(site.path("ca")).await?.issue("web", "/CN=web", "DNS:localhost").await?;
        fs::copy(public.certificate, site.path("web.pem"))?;
        fs::copy(public.key, site.path("web.key"))?;
        site.run(&format!("flags='--certificate web.pem --key web.key'{WRITE}")).await?;
        site.run(
            "echo useless >quartet-cluster/n1/public.key
            echo '# renewed here' >>m1/etc/quartet/public.key
            echo nonsense >m2/etc/quartet/access-list; cp m2/etc/quartet/n2.pem before
            quartet cert renew --cluster quartet-cluster
            put 1; cmp {quartet-cluster/n1,m1/etc/quartet}/n1.pem
            refused m2/etc/quartet/access-list:1 put 2; cmp before m2/etc/quartet/n2.pem; test $(ls m2/etc) = quartet",
        )
        .await
    })
}

#[test]
fn a_rotation_carries_revocations_and_shuts_no_node_out() -> Result<()> {
    story(LIMIT, async {
        let site = Site::new()?;
        site.run(WRITE).await?;
        site.run(
            r#"for name in good early late moved; do quartet cert client $name --dir $certs; done
            quartet cert revoke --dir $certs; cp -r quartet-cluster/n1 stale; quartet cert revoke early --dir $certs
            for n in 1 2 3; do
              cp $certs/authority.crl m$n/etc/quartet
              sed -i -e '/^tls/a client_certificate = "required"\nclient_authority = "authority.pem"' \
                -e '/^tls/a client_revocation_list = "authority.crl"' m$n/etc/quartet/quartet.toml
            done
            stale/install; cmp {$certs,m1/etc/quartet}/authority.crl"#,
        )
        .await?;
        let mut nodes = [site.start(1).await?, site.start(2).await?, site.start(3).await?];
        site.run("on 1 cluster wait").await?;
        nodes[2].kill()?;
        site.run(
            "quartet cert rotate add; for n in 1 2; do put $n; on $n reload; done
            quartet cert rotate switch; refused 'a node that is down' put 1",
        )
        .await?;
        nodes[2] = site.start(3).await?;
        // In this CA rotation, node 3 has missed the step `add`, and node 2 will miss the step `switch`.
        site.run(
            r#"host=$1
            publish() { quartet pub -h $host -p 8883 --cafile $certs/authority.pem --cert $1.pem --key $1.key -q 1 -t devices/good/a -m x; }
            on 1 cluster wait; cp $certs/{good,moved}.* .
            quartet cert renew --dir $certs $certs/{good,early,moved}.pem; quartet cert revoke late moved --dir $certs
            for n in 3 1; do put $n; on $n reload; done
            publish good; publish $certs/good
            for name in moved $certs/{early,late,moved}; do refused '[Rr]evoked' publish $name; done
            quartet cert rotate finish; refused 'refuse each other' put 1
            for n in 2 1 3; do put $n; on $n reload; done
            publish $certs/good; refused . publish good; refused '[Rr]evoked' publish $certs/moved"#,
        )
        .await
    })
}

#[test]
fn new_certificates_are_not_installed_unchecked_while_the_node_is_too_busy_to_answer() -> Result<()> {
    story(LIMIT, async {
        let site = Site::new()?;
        site.run(WRITE).await?;
        let node = site.start(1).await?;
        let pid = node.pid()?;
        site.run(&format!(
            "quartet cert rotate add; quartet cert rotate switch; cp m1/etc/quartet/n1.pem before
            sed -i 's/in 1 2 3 .* 11;/in 1;/; /^quartet reload/d' quartet-cluster/n1/install
            kill -STOP {pid}; refused 'cannot be checked' put 1; cmp before m1/etc/quartet/n1.pem"
        ))
        .await
    })
}
