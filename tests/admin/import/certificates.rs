//! Certificates across a move: renewed ones are served, and old ones are named.

use anyhow::{Context, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use quartet_tests::until;

use crate::admin::import::stage::on_stage;

/// Defines `new NAME [ARGUMENTS]`, which makes NAME.pem and NAME.key.
const NEW: &str = "new() { name=$1; shift; openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$name \
                   -keyout $name.key -out $name.pem \"$@\"; }";

/// As certbot does it: links to new files, from another CA below the same root.
#[test]
fn a_running_node_serves_what_is_renewed_in_mosquittos_place() -> Result<()> {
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
        // Without the signal it takes up to ten seconds.
        kill(Pid::from_raw(stage.nodes[0].id().context("it has ended")?.cast_signed()), Signal::SIGHUP)?;
        until("the renewed certificate is served", || async {
            Ok(stage.shell(&served).await?.contains("own2"))
        })
        .await
    })
}

#[test]
fn old_certificates_beside_the_authority_are_named_with_their_remedy() -> Result<()> {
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
