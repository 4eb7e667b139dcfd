//! All TLS identities (certificate and key) of this node, and the task that reloads their files when they change.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use quartet_admin::alarms::LoginFile;
use quartet_host::thread::spawn_blocking;
use x509_parser::time::ASN1Time;

use super::ends::{self, CertificateEnd};
use super::file_error::TlsFileError;
use super::identity::{TlsConfigs, TlsIdentity};
use super::{Config, PemFile, Purpose};
use crate::file_watch::{FileStamps, RefusedFile};
use quartet_metrics::Metrics;

/// The interval at which certificate files are checked for changes, with one system call per file. A renewed certificate takes effect after
/// two checks.
const LOOK: Duration = Duration::from_secs(5);

/// Pause in seconds between two warnings about the same certificate.
const REMINDER: i64 = 86_400;

/// All loaded identities: one for each TLS listener, and one for the cluster.
pub struct Certificates {
    all: Mutex<Vec<Arc<TlsIdentity>>>,
    /// The identities that a reload has replaced. Their revocation lists are followed for as long as connections depend on them.
    retired: Mutex<Vec<Weak<TlsIdentity>>>,
    versions_read: AtomicU64,
    metrics: Arc<Metrics>,
    /// The upcoming expiries that the last check found.
    pub ends: Mutex<Vec<CertificateEnd>>,
}

/// A replaced certificate or revocation list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The configuration key that names the file.
    pub setting: String,
    /// A description of the replaced certificate or list, usually its validity period.
    pub from: String,
    /// A description of the certificate or list that is in use now.
    pub to: String,
}

impl Certificates {
    /// An empty set of certificates.
    pub fn new(metrics: Arc<Metrics>) -> Self {
        Self {
            all: Mutex::default(),
            retired: Mutex::default(),
            versions_read: AtomicU64::new(0),
            ends: Mutex::default(),
            metrics,
        }
    }

    /// Reads the files of a TLS identity, and watches them for changes from now on.
    ///
    /// # Errors
    /// The first problem found in the files.
    pub fn load(&self, config: Config) -> Result<Arc<TlsIdentity>, TlsFileError> {
        let identity = Arc::new(TlsIdentity::load(config)?);
        self.replace(&[], vec![Arc::clone(&identity)]);
        Ok(identity)
    }

    /// Watches the files of `coming` in place of those of `leaving`.
    pub fn replace(&self, leaving: &[Arc<TlsIdentity>], coming: Vec<Arc<TlsIdentity>>) {
        let now = ASN1Time::now();
        for identity in leaving {
            let list = identity.config.revocation_list.as_ref().map(|file| file.setting.as_str());
            self.metrics.edge.forget_certificate(&identity.config.certificate.setting, list);
            if identity.can_revoke() {
                self.retired.lock().push(Arc::downgrade(identity));
            }
        }
        for identity in &coming {
            self.report_end(identity, now);
        }
        let mut all = self.all.lock();
        all.retain(|identity| !is_among(identity, leaving));
        all.extend(coming);
        drop(all);
        self.find_ends(now);
    }

    /// A number that grows whenever TLS files are put in force.
    pub fn versions_read(&self) -> u64 {
        self.versions_read.load(Ordering::Acquire)
    }

    /// Reads the files of all identities but `leaving` again, and returns the replaced ones.
    ///
    /// # Errors
    /// One error for each identity with unusable files. In that case no certificate is replaced.
    pub fn reload(&self, leaving: &[Arc<TlsIdentity>]) -> Result<Vec<Renewal>, Vec<TlsFileError>> {
        let mut all = self.all.lock().clone();
        all.retain(|identity| !is_among(identity, leaving));
        let (mut read, mut faults) = (Vec::new(), Vec::new());
        for identity in all {
            let stamps = FileStamps::of(identity.config.files());
            match TlsConfigs::read(&identity.config) {
                Ok(new) => read.push((identity, new)),
                Err(fault) => {
                    identity.watch.note(stamps, vec![(&fault).into()], Instant::now());
                    faults.push(fault);
                }
            }
        }
        if faults.is_empty() {
            return Ok(read.into_iter().flat_map(|(identity, new)| self.renew(&identity, new)).collect());
        }
        for fault in &faults {
            self.metrics.edge.certificate_refused(&fault.setting);
        }
        Err(faults)
    }

    /// The TLS files that were rejected when last read. Only the first rejected file of each identity is listed.
    pub fn refused(&self) -> Vec<RefusedFile> {
        self.all.lock().iter().flat_map(|identity| identity.watch.refused()).collect()
    }

    /// The identity of the cluster port, if that has TLS.
    pub fn of_cluster(&self) -> Option<Arc<TlsIdentity>> {
        self.all.lock().iter().find(|identity| matches!(identity.config.purpose, Purpose::Node(_))).cloned()
    }

    /// The configuration keys of the certificates in force that have expired.
    pub fn expired(&self) -> Vec<String> {
        let all = self.all.lock();
        let expired = all.iter().filter(|identity| identity.in_force().validity.left(ASN1Time::now()) < 0);
        expired.map(|identity| identity.config.certificate.setting.clone()).collect()
    }

    /// The digest of each revocation list in use, so that nodes with different lists can be detected.
    pub fn revocation_lists(&self) -> Vec<LoginFile> {
        let version = |identity: &Arc<TlsIdentity>| {
            let setting = identity.config.revocation_list.as_ref()?.setting.clone();
            let in_force = identity.in_force();
            let revocation = in_force.revocation.as_ref()?;
            let holds = format!("{} revoked", revocation.revoked.len());
            Some(LoginFile { setting, digest: revocation.digest.clone(), holds })
        };
        self.all.lock().iter().filter_map(version).collect()
    }

    /// Periodically reloads changed certificate files, until the future is dropped.
    pub async fn follow(self: Arc<Self>) {
        loop {
            quartet_host::clock::tick(LOOK).await;
            if self.all.lock().is_empty() && self.retired.lock().is_empty() {
                continue;
            }
            let all = Arc::clone(&self);
            // Read on a blocking thread, so that a hanging disk delays only the next check.
            spawn_blocking(move || all.look(ASN1Time::now())).await.ok();
        }
    }

    /// Reads changed, refused and expired files, and puts valid ones in force.
    pub(super) fn look(&self, now: ASN1Time) {
        let all = self.all.lock().clone();
        for identity in all {
            let stamps = FileStamps::of(identity.config.files());
            if identity.watch.is_due(
                &stamps,
                identity.in_force().validity.check(now).is_err(),
                Instant::now(),
            ) {
                match TlsConfigs::read(&identity.config) {
                    Ok(new) => drop(self.renew(&identity, new)),
                    Err(fault) => {
                        if identity.watch.note(stamps, vec![(&fault).into()], Instant::now()) {
                            self.metrics.edge.certificate_refused(&fault.setting);
                            tracing::error!(
                                "a file cannot be used, and the previous version stays in force: {fault}"
                            );
                        }
                    }
                }
            }
            self.report_end(&identity, now);
        }
        self.find_ends(now);
        self.look_at_retired();
    }

    /// Files that cannot be read are no fault here, since the configuration may no longer name them.
    fn look_at_retired(&self) {
        self.retired.lock().retain(|identity| identity.strong_count() > 0);
        let retired = Vec::from_iter(self.retired.lock().iter().filter_map(Weak::upgrade));
        for identity in retired {
            let stamps = FileStamps::of(identity.config.files());
            if identity.watch.is_due(&stamps, false, Instant::now())
                && let Ok(new) = TlsConfigs::read(&identity.config)
            {
                identity.put_in_force(new);
                self.versions_read.fetch_add(1, Ordering::Release);
            }
        }
    }

    fn find_ends(&self, now: ASN1Time) {
        let all = self.all.lock().clone();
        let found = all
            .iter()
            .flat_map(|identity| ends::of(&identity.config, identity.in_force().validity, now))
            .collect();
        *self.ends.lock() = found;
    }

    /// Puts new configurations in force, and returns the replaced files.
    fn renew(&self, identity: &TlsIdentity, new: TlsConfigs) -> Vec<Renewal> {
        let old = identity.in_force();
        let PemFile { setting, path } = &identity.config.certificate;
        let mut renewals = Vec::new();
        if !old.is_of(&new) {
            tracing::info!(setting, "new handshakes have the certificate in {path:?}, {}", new.validity);
            let (from, to) = (old.validity.to_string(), new.validity.to_string());
            renewals.push(Renewal { setting: setting.clone(), from, to });
        }
        if let (Some(old), Some(new), Some(file)) =
            (&old.revocation, &new.revocation, &identity.config.revocation_list)
            && old != new
        {
            let PemFile { setting, path } = file;
            tracing::info!(setting, "new handshakes have the revocation list in {path:?}, {new}");
            renewals.push(Renewal { setting: setting.clone(), from: old.to_string(), to: new.to_string() });
        }
        identity.put_in_force(new);
        self.versions_read.fetch_add(1, Ordering::Release);
        self.report_end(identity, ASN1Time::now());
        renewals
    }

    /// Updates the metrics, and warns before the certificate expires.
    fn report_end(&self, identity: &TlsIdentity, now: ASN1Time) {
        self.report_list_end(identity, now);
        let validity = identity.in_force().validity;
        let PemFile { setting, path } = &identity.config.certificate;
        self.metrics.edge.certificate_is_valid(setting, validity.since(), validity.until());
        let mut warned = identity.warned.lock();
        if !validity.is_ending(now) || was_warned(warned.of_certificate, now) {
            return;
        }
        warned.of_certificate = Some(now);
        match validity.left(now) {
            ..0 => {
                tracing::error!(setting, "the certificate in {path:?} has expired; put a renewed one there")
            }
            left => tracing::warn!(
                setting,
                hours_left = left / 3600,
                "the certificate in {path:?} is {validity}; put a renewed one there, it is used without a restart"
            ),
        }
    }

    /// Warns about revocation lists that are due for renewal. An overdue list stays in force.
    fn report_list_end(&self, identity: &TlsIdentity, now: ASN1Time) {
        let in_force = identity.in_force();
        let (Some(revocation), Some(file)) = (&in_force.revocation, &identity.config.revocation_list) else {
            return;
        };
        let PemFile { setting, path } = file;
        self.metrics.edge.revocation_list_due(setting, revocation.validity.until());
        let mut warned = identity.warned.lock();
        if !revocation.validity.is_ending(now) || was_warned(warned.of_list, now) {
            return;
        }
        warned.of_list = Some(now);
        tracing::warn!(
            setting,
            "the revocation list in {path:?} has to be renewed: {}; put the new one there, it is used without a restart",
            revocation.due(now)
        );
    }
}

fn is_among(identity: &Arc<TlsIdentity>, others: &[Arc<TlsIdentity>]) -> bool {
    others.iter().any(|other| Arc::ptr_eq(identity, other))
}

/// Whether a warning was given recently.
fn was_warned(at: Option<ASN1Time>, now: ASN1Time) -> bool {
    at.is_some_and(|at| now.timestamp() - at.timestamp() < REMINDER)
}
