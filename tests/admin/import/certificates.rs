//! Tests certificates in a migration from Mosquitto: renewed certificates are served, and outdated client certificates are reported.

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quartet_tests::until;

use crate::admin::import::stage::on_stage;

/// Defines the shell function `new NAME [ARGUMENTS]`, which creates the certificate NAME.pem and its key NAME.key.
const NEW: &str = "new() { name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name \
                   -keyout $name.key -out $name.pem \"$@\"; }";

/// Renews the certificate as certbot does, by pointing symbolic links at new files. The new certificate comes from another intermediate CA
/// under the same root.
#[test]
fn running_node_serves_a_certificate_renewed_at_mosquittos_original_path() -> Result<()> {
    on_stage(async |stage| {
        let issue = |nth: u8| {
            format!(
                "{NEW}; new between{nth} -CA root.pem -CAkey root.key
                 new own{nth} -CA between{nth}.pem -CAkey between{nth}.key -addext basicConstraints=CA:FALSE
                 ln -sf ../own{nth}.pem live/cert.pem; ln -sf ../own{nth}.key live/key.pem; ln -sf ../between{nth}.pem live/chain.pem"
            )
        };
        stage.shell(&format!("mkdir live; {NEW}; new root; {}", issue(1))).await?;
        let files = ["cafile live/chain.pem", "certfile live/cert.pem", "keyfile live/key.pem"].join("\n");
        stage.write("mosquitto.conf", format!("listener 1883\nallow_anonymous true\n{files}"))?;
        stage.import("mosquitto.conf", 1).await?.expect_code(0)?;
        stage.start_nodes(1).await?;
        let served = format!(
            "openssl s_client -connect {} -CAfile root.pem -verify_return_error </dev/null >said; openssl x509 -in said -noout -subject",
            stage.node(1)
        );
        ensure!(stage.shell(&served).await?.contains("own1"));
        stage.shell(&issue(2)).await?;
        // SIGHUP makes the node reload the certificate now. Otherwise that takes up to ten seconds.
        kill(Pid::from_raw(stage.nodes[0].id().context("it has ended")?.cast_signed()), Signal::SIGHUP)?;
        until("the renewed certificate is served", || async {
            Ok(stage.shell(&served).await?.contains("own2"))
        })
        .await
    })
}

#[test]
fn import_reports_weak_client_certificates_next_to_the_ca_with_a_remedy() -> Result<()> {
    on_stage(async |stage| {
        let script = format!(
            "mkdir certs; cd certs; {NEW}; new ours; new theirs
             sign() {{ ca=$2; name=$1; shift 2; new $name -CA $ca.pem -CAkey $ca.key -addext basicConstraints=CA:FALSE \"$@\"; }}
             sign server ours; sign sound ours; sign weak ours -sha1; sign foreign theirs -sha1"
        );
        stage.shell(&script).await?;
        let files = "cafile certs/ours.pem\ncertfile certs/server.pem\nkeyfile certs/server.key";
        stage.write(
            "mosquitto.conf",
            format!("listener 1883\n{files}\nrequire_certificate true\nuse_identity_as_username true"),
        )?;
        let said = stage.import("mosquitto.conf", 1).await?.expect_code(0)?.stdout;
        ensure!(said.contains("differs  require_certificate true") && said.contains("version 1"), "{said}");
        ensure!(said.contains("weak.pem (CN=weak)") && said.contains("sign it again: `"), "{said}");
        ensure!(!said.contains("sound.pem") && !said.contains("foreign.pem"), "{said}");
        Ok(())
    })
}
