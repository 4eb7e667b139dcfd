//! The files that a configuration names. A start, a reload, `quartet config check` and the running node all check this one list.

use std::path::{Path, PathBuf};

use quartet_edge::file_watch::RefusedFile;
use quartet_edge::tls::{self, TlsConfigs};
use quartet_egress::proxy::check_credentials;

use super::{Config, access_file, forward_proxy, tokens};

/// Files that are read together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FileSet {
    Tls(Box<tls::Config>),
    Authentication(Box<quartet_authentication::Config>),
    Tokens(PathBuf),
    MetricsToken(PathBuf),
    Acl(PathBuf),
    Oidc(Box<quartet_authentication::oidc::Config>),
    ProxyCredentials(PathBuf),
}

impl Config {
    pub(crate) fn file_sets(&self) -> impl Iterator<Item = FileSet> {
        self.tls_identities()
            .map(|files| FileSet::Tls(files.into()))
            .chain([FileSet::Authentication(self.authentication.clone().into())])
            .chain(self.http.tokens.clone().map(FileSet::Tokens))
            .chain(self.http.metrics_token.clone().map(FileSet::MetricsToken))
            .chain(self.access.file.clone().map(FileSet::Acl))
            .chain(self.http.oidc.clone().map(|files| FileSet::Oidc(files.into())))
            .chain(self.forward_proxy.credentials.clone().map(FileSet::ProxyCredentials))
    }
}

impl FileSet {
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self, Self::Tls(_))
    }

    /// Whether the node reads these files only on demand, so that errors in them go unnoticed without an explicit check.
    pub(crate) fn is_read_late(&self) -> bool {
        matches!(
            self,
            Self::Tokens(_)
                | Self::MetricsToken(_)
                | Self::Acl(_)
                | Self::Oidc(_)
                | Self::ProxyCredentials(_)
        )
    }

    pub(crate) fn paths(&self) -> Vec<&Path> {
        match self {
            Self::Tls(config) => config.files().collect(),
            Self::Authentication(config) => config.files().collect(),
            Self::Tokens(path)
            | Self::MetricsToken(path)
            | Self::Acl(path)
            | Self::ProxyCredentials(path) => vec![path],
            Self::Oidc(config) => {
                config.authority.iter().chain([&config.client_secret]).map(PathBuf::as_path).collect()
            }
        }
    }

    /// Reads the files, and returns all errors found in them.
    pub(crate) fn faults(&self) -> Vec<RefusedFile> {
        match self {
            Self::Tls(config) => TlsConfigs::read(config).err().iter().map(Into::into).collect(),
            Self::Authentication(config) => {
                quartet_authentication::check(config).err().iter().flatten().map(Into::into).collect()
            }
            Self::Oidc(config) => config.faults().map(|fault| RefusedFile::from(&fault)).collect(),
            Self::Tokens(path) => refused(tokens::SETTING, path, tokens::read(path).err()),
            Self::MetricsToken(path) => {
                refused(tokens::METRICS_SETTING, path, tokens::read_metrics_token(path).err())
            }
            Self::ProxyCredentials(path) => {
                refused(forward_proxy::CREDENTIALS, path, check_credentials(path).err())
            }
            Self::Acl(path) => {
                refused(access_file::SETTING, path, access_file::read(path).err().unwrap_or_default())
            }
        }
    }
}

/// Converts error messages that start with a file's path into `RefusedFile` values, prefixing each with the configuration key.
pub(crate) fn refused(
    setting: &str,
    path: &Path,
    faults: impl IntoIterator<Item = String>,
) -> Vec<RefusedFile> {
    let refused = |fault| RefusedFile {
        setting: setting.to_owned(),
        path: path.to_owned(),
        fault: format!("{setting} {fault}"),
    };
    faults.into_iter().map(refused).collect()
}
