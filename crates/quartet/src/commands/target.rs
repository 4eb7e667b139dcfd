//! The flags that say which cluster a command is for: a directory of `quartet dev`, the configuration of a node, or an address.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use quartet_admin::members::{self, Member};
use quartet_admin::{Address, Error, Operation};
use quartet_cluster_port::key_connector::file_of_account;
use quartet_configuration::{Config, Overrides};
use quartet_edge::tls;
use quartet_operators::admin::address;
use quartet_replica::shared_key::SharedKey;
use serde::Serialize;

use super::config_file::{self, INSTALLED};
use super::output::Output;
use crate::dev::directory::{self, ClusterDirectory};

/// The cluster that a command is for, and the certificate or key to log in with.
#[derive(Args, Clone, Debug, Default)]
pub(crate) struct Target {
    #[command(flatten)]
    location: ClusterLocation,

    /// Certificate (PEM) for nodes that use TLS; `quartet cert operator` makes one
    #[arg(long, value_name = "FILE", env = "QUARTET_CERTIFICATE", hide_env_values = true)]
    certificate: Option<PathBuf>,

    /// Key of the certificate (PEM)
    #[arg(long, value_name = "FILE", env = "QUARTET_KEY", hide_env_values = true)]
    key: Option<PathBuf>,

    /// Certificate (PEM) of the CA that signed the certificates of the nodes
    #[arg(long, value_name = "FILE", env = "QUARTET_AUTHORITY", hide_env_values = true)]
    authority: Option<PathBuf>,

    /// File with the shared key of nodes that use no TLS [default: that of the node's configuration, or ~/.quartet.key]
    #[arg(long, value_name = "FILE", env = "QUARTET_SHARED_KEY", hide_env_values = true)]
    shared_key: Option<PathBuf>,

    #[command(flatten)]
    pub(super) output: Output,
}

#[derive(Args, Clone, Debug, Default)]
#[group(multiple = false)]
struct ClusterLocation {
    /// Directory of a local cluster that `quartet dev` made
    ///
    /// Without --dir, --address and --config, the command tries in this order: the directory that QUARTET_DEV_DIR names, the file that
    /// QUARTET_CONFIG names, the directory ./quartet-dev, and /etc/quartet/quartet.toml
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Address of any node of the cluster (cluster.address); the other nodes are discovered from it
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,

    /// Configuration file of a node of the cluster, with its address and certificate
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

impl Target {
    /// Targets the `quartet dev` cluster in `dir`.
    pub(crate) fn local(dir: PathBuf, output: Output) -> Self {
        Self {
            location: ClusterLocation { dir: Some(dir), ..ClusterLocation::default() },
            output,
            ..Self::default()
        }
    }

    /// Prints the answer with which a command succeeds.
    pub(super) fn print<A: Serialize>(
        &self,
        answer: &A,
        text: impl FnOnce(&A) -> String,
    ) -> anyhow::Result<ExitCode> {
        self.output.print(answer, text)?;
        Ok(ExitCode::SUCCESS)
    }

    /// Asks every member of the cluster for its status, and returns the members with their answers.
    pub(crate) async fn members(&self) -> anyhow::Result<Vec<Member>> {
        Ok(members::ask(&self.addresses()?).await)
    }

    /// Returns the reachable member with the highest applied log index.
    pub(super) async fn newest(&self) -> anyhow::Result<Member> {
        members::newest_of(&self.members().await?)
            .cloned()
            .map_err(|error| anyhow!("{error}; {}", self.advice()))
    }

    /// Sends `request` to the most up-to-date member, preferring members that serve clients.
    pub(super) async fn ask<O: Operation>(&self, request: O) -> anyhow::Result<O::Answer> {
        let mut members = self.candidates().await?;
        ask_first_that_knows(&mut members, &request).await.map_err(|error| members[0].describe(error))
    }

    /// Returns the member of [`Self::serving`], followed by the other members that serve clients.
    pub(super) async fn candidates(&self) -> anyhow::Result<Vec<Member>> {
        let mut members = self.members().await?;
        let first = self.serving_among(members.clone())?;
        members.retain(|other| other.name != first.name && other.serving());
        members.insert(0, first);
        Ok(members)
    }

    /// Returns the most up-to-date member, preferring members that serve clients: a partitioned member may have the same applied index.
    pub(super) async fn serving(&self) -> anyhow::Result<Member> {
        self.serving_among(self.members().await?)
    }

    fn serving_among(&self, mut members: Vec<Member>) -> anyhow::Result<Member> {
        if members.iter().any(Member::serving) {
            members.retain(Member::serving);
        }
        members::newest_of(&members).cloned().map_err(|error| anyhow!("{error}; {}", self.advice()))
    }

    /// Returns the name and address of the member called `node`. If `node` is `None`, the flags must identify exactly one node.
    pub(super) async fn one(&self, node: Option<&str>) -> anyhow::Result<(String, Address)> {
        let addresses = self.addresses()?;
        match (node, addresses.as_slice()) {
            (Some(name), _) => {
                let member = members::ask(&addresses).await.into_iter().find(|member| member.name == name);
                let member = member
                    .with_context(|| format!("no node is called {name}; see quartet cluster status"))?;
                Ok((member.name, member.address))
            }
            (None, [(name, address)]) => {
                Ok((name.clone().unwrap_or_else(|| address.to_string()), address.clone()))
            }
            (None, _) => {
                let names: Vec<_> = addresses.iter().filter_map(|(name, _)| name.as_deref()).collect();
                bail!("there are several nodes; name one of them: {}", names.join(", "))
            }
        }
    }

    /// The nodes to ask first: their addresses, and names where they are known.
    pub(super) fn addresses(&self) -> anyhow::Result<Vec<(Option<String>, Address)>> {
        let ClusterLocation { dir, address, config } = &self.location;
        let files = match (address, config, dir) {
            (Some(address), ..) => {
                let address = match self.tls()? {
                    Some(files) => address::certified(address, &files)?,
                    None => address::with_shared_key(address, self.named_key()?.unwrap_or_else(usual_keys)),
                };
                return Ok(vec![(None, address)]);
            }
            (None, Some(file), _) => return Ok(vec![self.configured(file, Overrides::of_process(&[]))?]),
            (None, None, Some(dir)) => configurations(dir)?,
            (None, None, None) if let Some(dir) = directory::of_environment() => configurations(&dir)?,
            (None, None, None) if self.is_local_by_default() => {
                configurations(Path::new(directory::DEFAULT))?
            }
            (None, None, None) => {
                let file = config_file::find(None)?.with_context(|| {
                    format!(
                        "there is no cluster in ./{}, and no {INSTALLED}; start one with quartet dev, or name one with --dir DIR, \
                         --config FILE or --address HOST:PORT",
                        directory::DEFAULT
                    )
                })?;
                return Ok(vec![self.configured(&file, Overrides::of_process(&[]))?]);
            }
        };
        files.iter().map(|file| self.configured(file, Overrides::default())).collect()
    }

    /// Whether the command defaults to the `quartet dev` cluster in the current directory, because no flag or variable names another. This
    /// applies even if that cluster is stopped: a command meant for it must not reach the installed node instead.
    fn is_local_by_default(&self) -> bool {
        // Ignore a directory without nodes, which `quartet dev` leaves behind if its port was taken.
        let dir = Path::new(directory::DEFAULT);
        let is_empty = || ClusterDirectory::new(dir).configurations().is_ok_and(|files| files.is_empty());
        matches!(self.location, ClusterLocation { dir: None, address: None, config: None })
            && config_file::of_environment().is_none()
            && dir.exists()
            && !is_empty()
    }

    /// Returns the advice to print if no node answers.
    pub(super) fn advice(&self) -> String {
        let ClusterLocation { dir, address, config } = &self.location;
        if address.is_some() {
            "--address takes HOST:PORT of a node's cluster.address, not of its port for MQTT or HTTP"
                .to_owned()
        } else if let Some(dir) = dir {
            format!("start the cluster with quartet dev --dir {}", dir.display())
        } else if config.is_none() && directory::of_environment().is_some() {
            format!("this is the cluster that {} names", directory::VARIABLE)
        } else if self.is_local_by_default() {
            let other = match config_file::installed() {
                Ok(None) => String::new(),
                Ok(Some(_)) | Err(_) => format!(", or ask the installed node with --config {INSTALLED}"),
            };
            format!("this is the cluster in ./{}: start it with quartet dev{other}", directory::DEFAULT)
        } else if let Some(file) =
            config.clone().or_else(config_file::of_environment).filter(|file| file != INSTALLED)
        {
            format!(
                "start the node with quartet server --config {}, or ask another with --address",
                file.display()
            )
        } else if Path::new("/run/systemd/system").exists() {
            format!("start the node of {INSTALLED} with sudo systemctl start quartet")
        } else {
            format!("start the node of {INSTALLED} with sudo -u quartet quartet server")
        }
    }

    /// Returns a notice to print if the `--certificate` file expires soon.
    pub(super) fn own_end(&self) -> Option<String> {
        let path = self.certificate.as_ref()?;
        let validity = tls::ends::near_end(path, x509_parser::time::ASN1Time::now())?;
        Some(format!("notice: your certificate {} is {validity}; see quartet cert renew", path.display()))
    }

    /// The file of `--shared-key`, checked. `None` without that flag.
    fn named_key(&self) -> anyhow::Result<Option<Vec<PathBuf>>> {
        let Some(file) = &self.shared_key else { return Ok(None) };
        SharedKey::read(file)?;
        Ok(Some(vec![file.clone()]))
    }

    /// Builds the TLS configuration from `--certificate`, `--key` and `--authority`. `None` if none of them is given.
    fn tls(&self) -> anyhow::Result<Option<tls::Config>> {
        let file = |flag: &str, path: &Path| tls::PemFile { setting: flag.to_owned(), path: path.to_owned() };
        match (&self.certificate, &self.key, &self.authority) {
            (None, None, None) => Ok(None),
            (Some(certificate), Some(key), Some(authority)) => Ok(Some(tls::Config {
                certificate: file("--certificate", certificate),
                key: file("--key", key),
                authority: Some(file("--authority", authority)),
                chain: None,
                revocation_list: None,
                client_certificate: tls::ClientCertificate::None,
                protocols: &["h2"],
                purpose: tls::Purpose::Operator,
            })),
            _ => bail!(
                "--certificate, --key and --authority belong together (or QUARTET_CERTIFICATE, QUARTET_KEY and \
                 QUARTET_AUTHORITY); give all three"
            ),
        }
    }

    /// Returns the name and address of the node that `file` configures. With TLS, the command logs in with `--certificate`, or else with
    /// the node's own certificate. `over` holds the environment's overrides of the configuration, and is empty for nodes of `quartet dev`.
    fn configured(&self, file: &Path, over: Overrides) -> anyhow::Result<(Option<String>, Address)> {
        let config = Config::load(file, over)?;
        if config.cluster.certificates.is_none()
            && let Some(files) = self.named_key()?
        {
            return Ok((
                Some(config.node.name),
                address::with_shared_key(config.cluster.address.to_string(), files),
            ));
        }
        let address = match (&config.cluster.certificates, self.tls()?) {
            (Some(_), Some(files)) => address::certified(config.cluster.address.to_string(), &files)?,
            (Some(_), None) | (None, _) => address::of(&config).map_err(|error| match error.forbidden_file() {
                Some(path) => anyhow!(
                    "{}: user {} may not read it, and the command logs in with the node's certificate; run it as the node's user \
                     (sudo -u quartet), or give your own --certificate, --key and --authority",
                    path.display(),
                    super::ownership::this_user()
                ),
                None => error.into(),
            })?,
        };
        Ok((Some(config.node.name), address))
    }
}

/// The files that may have the shared key of a node of which only the address is known: that of this account, and those of this machine's
/// node.
fn usual_keys() -> Vec<PathBuf> {
    let mut files = Vec::from_iter(file_of_account());
    if let Ok(Some(file)) = config_file::find(None)
        && let Ok(config) = Config::load(&file, Overrides::of_process(&[]))
    {
        files.extend(config.key_places().files());
    }
    files
}

/// Sends `request` to the first of `members`. During an upgrade only some nodes know the requests of this release, so a node that does not is
/// removed from the list, unless it is the last.
pub(super) async fn ask_first_that_knows<O: Operation>(
    members: &mut Vec<Member>,
    request: &O,
) -> Result<O::Answer, Error> {
    loop {
        match members[0].address.ask_by_ref(request).await {
            Err(Error::Older) if members.len() > 1 => _ = members.remove(0),
            answer => return answer,
        }
    }
}

/// The configuration files of all nodes in `dir`.
fn configurations(dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let files = ClusterDirectory::new(dir).configurations().with_context(|| {
        format!("{}: the directory cannot be read; name the one given to quartet dev", dir.display())
    })?;
    if files.is_empty() {
        bail!("{}: there is no node-1/quartet.toml; name the directory given to quartet dev", dir.display());
    }
    Ok(files)
}

/// Asks one member. A refusal is the cluster's and not that member's, so it comes without the member's name.
pub(super) async fn ask_member<O: Operation>(member: &Member, request: O) -> anyhow::Result<O::Answer> {
    member.address.ask(request).await.map_err(|error| match error {
        Error::Declined(why) => anyhow!(why),
        _ => member.describe(error),
    })
}
