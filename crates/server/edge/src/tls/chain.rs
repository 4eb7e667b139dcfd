//! Completes a listener's chain from a second file, for issuers that renew the certificate and its chain as two files.

use rustls::pki_types::CertificateDer;
use x509_parser::parse_x509_certificate;

/// The maximum number of certificates in a chain. Real chains have about three, but CAs may sign each other in a cycle.
const LONGEST: usize = 8;

/// Appends the intermediate certificates from `others` that lead from the end of `chain` to its root. The root is left out, because clients
/// have it.
pub(super) fn complete(chain: &mut Vec<CertificateDer<'static>>, others: &[CertificateDer<'static>]) {
    while chain.len() < LONGEST
        && let Some((_, wanted)) = chain.last().and_then(names)
    {
        let is_next = |other: &&CertificateDer<'static>| {
            names(other).is_some_and(|(subject, issuer)| subject == wanted && issuer != subject)
        };
        match others.iter().filter(is_next).find(|other| !chain.contains(other)) {
            Some(next) => chain.push(next.clone()),
            None => return,
        }
    }
}

/// Returns the raw subject and issuer names of a certificate. `None` if it cannot be parsed.
fn names(certificate: &CertificateDer<'_>) -> Option<(Vec<u8>, Vec<u8>)> {
    let (_, certificate) = parse_x509_certificate(certificate).ok()?;
    Some((certificate.subject().as_raw().to_vec(), certificate.issuer().as_raw().to_vec()))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, Issuer, KeyPair};

    use super::*;

    fn issued(subject: &str, issuer: &str) -> CertificateDer<'static> {
        let named = |name| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params
        };
        let key = || KeyPair::generate().expect("a key");
        named(subject).signed_by(&key(), &Issuer::new(named(issuer), key())).expect("signed").der().clone()
    }

    #[test]
    fn completed_chain_omits_the_root_and_stops_at_a_cycle() {
        let [own, low, high, root, stranger, circle] = [
            ("own", "low"),
            ("low", "high"),
            ("high", "root"),
            ("root", "root"),
            ("x", "root"),
            ("high", "low"),
        ]
        .map(|(subject, issuer)| issued(subject, issuer));
        for (others, wanted) in [
            (vec![&root, &stranger, &high, &low], vec![&own, &low, &high]),
            (vec![&root, &high], vec![&own]),
            (vec![&circle, &low], vec![&own, &low, &circle]),
        ] {
            let mut chain = vec![own.clone()];
            complete(&mut chain, &others.into_iter().cloned().collect::<Vec<_>>());
            assert!(chain.iter().eq(wanted));
        }
    }
}
