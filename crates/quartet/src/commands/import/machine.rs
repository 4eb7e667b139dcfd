//! Gives the importer access to this machine's files, host name lookup and clock.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::net::{IpAddr, Ipv6Addr, TcpListener, ToSocketAddrs};
use std::path::{Path, PathBuf};

use quartet_edge::tls::defect::{CertificateDefect, CertificateUse};
use quartet_import::{CertificateHolder, Machine};
use quartet_text_file as text_file;

use crate::commands::{calendar, ownership};
use crate::input_file::SizeLimit;
use crate::system;

pub(super) struct ThisMachine {
    pub(super) pipe: Option<Pipe>,
}

/// A pipe whose first bytes have been read already. To open it again would lose them.
pub(super) struct Pipe {
    pub(super) path: PathBuf,
    pub(super) start: Vec<u8>,
    pub(super) rest: File,
}

pub(super) fn open(path: &Path) -> Result<File, String> {
    File::open(path).map_err(|error| unreadable(path, &error))
}

fn unreadable(path: &Path, error: &io::Error) -> String {
    let why = match error.kind() {
        ErrorKind::NotFound => {
            "there is no such file; fix the path, or put a copy beside the configuration".to_owned()
        }
        ErrorKind::PermissionDenied => {
            format!("user {} may not read it; write sudo before the command", ownership::this_user())
        }
        _ => format!("it cannot be read: {error}"),
    };
    format!("{}: {why}", path.display())
}

impl Machine for ThisMachine {
    fn exists(&self, path: &Path) -> bool {
        path.try_exists().unwrap_or_else(|error| error.kind() == ErrorKind::PermissionDenied)
    }

    fn is_same(&self, one: &Path, other: &Path) -> bool {
        matches!((one.canonicalize(), other.canonicalize()), (Ok(one), Ok(other)) if one == other)
    }

    fn bytes(&self, path: &Path, most: u64) -> Result<Vec<u8>, String> {
        let (file, start) = match &self.pipe {
            Some(pipe) if pipe.path == path => {
                (pipe.rest.try_clone().map_err(|error| unreadable(path, &error))?, pipe.start.clone())
            }
            _ => (open(path)?, Vec::new()),
        };
        let size = file.metadata().map_or(0, |metadata| metadata.len());
        // The import keeps what it makes of a file beside the file.
        let limit = SizeLimit { largest: most, memory_per_byte: 4 };
        let bytes = text_file::read_at_most(start.as_slice().chain(file), size, limit.here());
        let bytes = bytes.map_err(|error| unreadable(path, &error))?;
        bytes.ok_or_else(|| format!("{}: {}", path.display(), limit.excess()))
    }

    fn text(&self, path: &Path, bytes: Vec<u8>) -> Result<String, String> {
        text_file::text(bytes).map_err(|fault| fault.at(path))
    }

    fn files(&self, directory: &Path) -> Result<Vec<PathBuf>, String> {
        let paths =
            fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        let paths: Vec<PathBuf> = paths.map_err(|error| unreadable(directory, &error))?;
        Ok(paths.into_iter().filter(|path| !path.is_dir()).collect())
    }

    fn addresses(&self, host: &str) -> Vec<IpAddr> {
        (host, 0).to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
    }

    fn has_ipv6(&self) -> bool {
        TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok()
    }

    fn defect(&self, certificate: &[u8], holder: CertificateHolder) -> Option<String> {
        let defect = CertificateDefect::of(&x509_parser::parse_x509_certificate(certificate).ok()?.1)?;
        let for_use = match holder {
            CertificateHolder::Server => CertificateUse::Server,
            CertificateHolder::Client => CertificateUse::Client,
        };
        Some(format!("{defect}; {}", defect.remedy(for_use)))
    }

    fn host_name(&self) -> String {
        system::host_name().unwrap_or_else(|| "localhost".to_owned())
    }

    fn now(&self) -> u64 {
        calendar::now() / 1000
    }
}
