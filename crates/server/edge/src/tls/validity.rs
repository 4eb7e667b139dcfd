//! The validity period of certificates and revocation lists.

use std::fmt;

use rustls::pki_types::CertificateDer;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use super::file_error::FileProblem;

/// The period in which a certificate or a revocation list is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    from: ASN1Time,
    until: ASN1Time,
}

/// An expiry warning is given when less than `1 / LAST_PART` of the validity period is left. Automatic renewals usually happen after two
/// thirds.
const LAST_PART: i64 = 4;

/// An expiry warning comes at most this many seconds (30 days) before the expiry, except for `LONG_LIFE` certificates.
const LAST_SECONDS: i64 = 30 * 86_400;

/// A certificate that is valid for at least this many seconds (two years) gets warnings in its last 90 days. It is renewed by hand, by
/// somebody who first has to find out how.
const LONG_LIFE: i64 = 730 * 86_400;

impl Validity {
    /// The period of this certificate.
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Result<Self, FileProblem> {
        match parse_x509_certificate(certificate) {
            Ok((_, certificate)) => {
                let validity = certificate.validity();
                Ok(Self { from: validity.not_before, until: validity.not_after })
            }
            Err(error) => Err(FileProblem::Malformed(error.to_string())),
        }
    }

    pub(super) fn between(from: ASN1Time, until: ASN1Time) -> Self {
        Self { from, until }
    }

    /// Checks that this moment is within the period.
    pub(super) fn check(self, now: ASN1Time) -> Result<(), FileProblem> {
        if now < self.from {
            return Err(FileProblem::NotYetValid(self.from));
        }
        if now > self.until { Err(FileProblem::Expired(self.until)) } else { Ok(()) }
    }

    /// The seconds until expiry. Negative once expired.
    pub(super) fn left(self, now: ASN1Time) -> i64 {
        self.until.timestamp() - now.timestamp()
    }

    /// Whether the expiry is so close that a renewal is overdue and a warning should be given.
    pub(crate) fn is_ending(self, now: ASN1Time) -> bool {
        let life = self.until.timestamp() - self.from.timestamp();
        self.left(now) < if life >= LONG_LIFE { 3 * LAST_SECONDS } else { LAST_SECONDS.min(life / LAST_PART) }
    }

    /// Whether the expiry is so close that the cluster counts as unhealthy: less than three days, and less than a tenth of the period, are
    /// left.
    pub(super) fn is_urgent(self, now: ASN1Time) -> bool {
        self.left(now) < LAST_SECONDS.min(self.left(self.from)) / 10
    }

    pub(super) fn end(self) -> ASN1Time {
        self.until
    }

    /// The start of the validity period, in seconds since 1970.
    pub(super) fn since(self) -> i64 {
        self.from.timestamp()
    }

    /// The end of the validity period, in seconds since 1970.
    pub(super) fn until(self) -> i64 {
        self.until.timestamp()
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "valid until {}", self.until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn start_of_the_expiry_warning_depends_on_the_certificates_lifetime() {
        const DAY: i64 = 86_400;
        let at = |day: i64| ASN1Time::from_timestamp(day * DAY).expect("a date");
        for (life, last_quiet) in [(90, 67), (365, 335), (820, 730), (3650, 3560), (4, 3)] {
            let validity = Validity { from: at(0), until: at(life) };
            assert!(!validity.is_ending(at(last_quiet)), "{life} days");
            assert!(validity.is_ending(at(last_quiet + 1)), "{life} days");
            assert!(validity.check(at(life)).is_ok() && validity.check(at(life + 1)).is_err());
        }
    }
}
