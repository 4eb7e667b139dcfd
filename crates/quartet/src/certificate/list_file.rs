//! Reads and writes `authority.crl`, which holds one certificate revocation list in PEM for each CA.
//!
//! The file's first line has an edition number, which rises with each change. The `install` script uses it to never replace a newer file
//! with an older one. PEM parsers skip the line.

use std::path::PathBuf;

use anyhow::Context;
use x509_parser::pem::Pem;
use x509_parser::prelude::{ASN1Time, CertificateRevocationList, FromDer};

use super::files;

const EDITION: &str = "# edition ";

pub(super) struct ListFile {
    pub(super) path: PathBuf,
    /// The file as it was read.
    text: String,
    /// The issuer of each list and the list, in DER.
    lists: Vec<(Vec<u8>, Vec<u8>)>,
}

impl ListFile {
    /// Reads the revocation lists from `path`. A missing file counts as empty.
    pub(super) fn read(path: PathBuf) -> anyhow::Result<Self> {
        let (text, mut lists) = (files::read(&path)?.unwrap_or_default(), Vec::new());
        let wrong =
            || format!("{}: it is no revocation list; put the right one in its place", path.display());
        for part in Pem::iter_from_buffer(&text) {
            let der = part.with_context(wrong)?.contents;
            let issuer =
                CertificateRevocationList::from_der(&der).with_context(wrong)?.1.issuer().as_raw().to_vec();
            lists.push((issuer, der));
        }
        Ok(Self { path, text: String::from_utf8_lossy(&text).into_owned(), lists })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lists.is_empty()
    }

    pub(super) fn get(&self, issuer: &[u8]) -> Option<&[u8]> {
        self.lists.iter().find(|(of, _)| of == issuer).map(|(_, list)| &list[..])
    }

    pub(super) fn set(&mut self, issuer: &[u8], list: Vec<u8>) {
        match self.lists.iter_mut().find(|(of, _)| of == issuer) {
            Some((_, old)) => *old = list,
            None => self.lists.push((issuer.to_vec(), list)),
        }
    }

    pub(super) fn remove(&mut self, issuer: &[u8]) {
        self.lists.retain(|(of, _)| of != issuer);
    }

    /// The number of certificates on all lists.
    pub(super) fn count(&self) -> usize {
        let lists = self.lists.iter().flat_map(|(_, list)| CertificateRevocationList::from_der(list));
        lists.map(|(_, list)| list.iter_revoked_certificates().count()).sum()
    }

    /// Writes the file if it has changed.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        let lists = String::from_iter(self.lists.iter().map(|(_, list)| files::pem("X509 CRL", list)));
        let (edition, before) =
            self.text.strip_prefix(EDITION).and_then(|rest| rest.split_once('\n')).unwrap_or_default();
        if before == lists {
            return Ok(());
        }
        // The edition is at least the current Unix time, so that it also rises after the file was lost, or was written by an older release.
        let edition = edition.parse().unwrap_or(0_i64).saturating_add(1).max(ASN1Time::now().timestamp());
        files::replace(&self.path, &format!("{EDITION}{edition}\n{lists}"))
    }
}
