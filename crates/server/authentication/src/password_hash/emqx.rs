//! Password hashes imported from EMQX's built-in database. EMQX sets the algorithm in its configuration; in Quartet's format, each hash
//! names its own.
//!
//! ```text
//!   $emqx$sha256$suffix$salt$hash         one round; the salt is the `prefix`, the `suffix`, or `either`
//!   $emqx$pbkdf2-sha256$4096$salt$hash    PBKDF2; the key is as long as the hash
//! ```

use std::num::NonZeroU32;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, SHA512, digest};
use aws_lc_rs::pbkdf2::{PBKDF2_HMAC_SHA1, PBKDF2_HMAC_SHA256, PBKDF2_HMAC_SHA384, PBKDF2_HMAC_SHA512};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use pbkdf2::pbkdf2_hmac;

use super::MOST_ITERATIONS;

/// Minimum length of a PBKDF2 output in bytes. With a shorter one, a matching password is easier to guess.
const SHORTEST_KEY: usize = 10;

/// A parsed hash of EMQX.
#[derive(Clone)]
pub struct EmqxHash {
    method: Method,
    salt: Box<[u8]>,
    hash: Box<[u8]>,
}

#[derive(Clone, Copy)]
enum Method {
    Digest { function: DigestFunction, prefix: bool, suffix: bool },
    Pbkdf2(Derivation, NonZeroU32),
}

type DigestFunction = fn(&[u8]) -> Vec<u8>;

#[derive(Clone, Copy)]
enum Derivation {
    AwsLc(aws_lc_rs::pbkdf2::Algorithm),
    Other(fn(&[u8], &[u8], u32, &mut [u8])),
}

impl EmqxHash {
    pub(super) fn read(function: &str, parameter: &str, salt: &str, hash: &str) -> Result<Self, String> {
        let (Ok(salt), Ok(hash)) = (STANDARD.decode(salt), STANDARD.decode(hash)) else {
            return Err("its salt or hash is not whole; write it anew".to_owned());
        };
        let method = match function.strip_prefix("pbkdf2-") {
            Some(function) => Method::pbkdf2(function, parameter, hash.len())?,
            None => Method::digest(function, parameter, hash.len())?,
        };
        Ok(Self { method, salt: salt.into(), hash: hash.into() })
    }

    pub(super) fn verify(&self, password: &[u8]) -> bool {
        let salt = &*self.salt;
        let matches = |found: &[u8]| verify_slices_are_equal(found, &self.hash).is_ok();
        match self.method {
            Method::Digest { function, prefix, suffix } => {
                let before = prefix && matches(&function(&[salt, password].concat()));
                let after = suffix && matches(&function(&[password, salt].concat()));
                before | after
            }
            Method::Pbkdf2(derivation, iterations) => {
                let mut found = vec![0; self.hash.len()];
                match derivation {
                    Derivation::AwsLc(algorithm) => {
                        aws_lc_rs::pbkdf2::derive(algorithm, iterations, salt, password, &mut found)
                    }
                    Derivation::Other(derive) => derive(password, salt, iterations.get(), &mut found),
                }
                matches(&found)
            }
        }
    }
}

impl Method {
    fn digest(function: &str, position: &str, length: usize) -> Result<Self, String> {
        let function: DigestFunction = match (function, length) {
            ("md5", 16) => |text| Md5::digest(text).to_vec(),
            ("sha", 20) => |text| digest(&SHA1_FOR_LEGACY_USE_ONLY, text).as_ref().to_vec(),
            ("sha256", 32) => |text| digest(&SHA256, text).as_ref().to_vec(),
            ("sha512", 64) => |text| digest(&SHA512, text).as_ref().to_vec(),
            _ => return Err("it is no whole hash of md5, sha, sha256 or sha512; write it anew".to_owned()),
        };
        if !matches!(position, "prefix" | "suffix" | "either") {
            return Err("the position of its salt is not prefix, suffix or either".to_owned());
        }
        Ok(Self::Digest { function, prefix: position != "suffix", suffix: position != "prefix" })
    }

    fn pbkdf2(function: &str, iterations: &str, length: usize) -> Result<Self, String> {
        let (derivation, block) = match function {
            "md4" => (Derivation::Other(pbkdf2_hmac::<md4::Md4>), 16),
            "md5" => (Derivation::Other(pbkdf2_hmac::<Md5>), 16),
            "ripemd160" => (Derivation::Other(pbkdf2_hmac::<ripemd::Ripemd160>), 20),
            "sha" => (Derivation::AwsLc(PBKDF2_HMAC_SHA1), 20),
            "sha224" => (Derivation::Other(pbkdf2_hmac::<sha2::Sha224>), 28),
            "sha256" => (Derivation::AwsLc(PBKDF2_HMAC_SHA256), 32),
            "sha384" => (Derivation::AwsLc(PBKDF2_HMAC_SHA384), 48),
            "sha512" => (Derivation::AwsLc(PBKDF2_HMAC_SHA512), 64),
            _ => return Err(
                "its function for PBKDF2 is not md4, md5, ripemd160, sha, sha224, sha256, sha384 or sha512"
                    .to_owned(),
            ),
        };
        if length < SHORTEST_KEY {
            return Err(format!("its hash has less than {SHORTEST_KEY} bytes; write it anew"));
        }
        // PBKDF2 runs all iterations for each block of output, so divide the limit by the number of blocks.
        let most = MOST_ITERATIONS / u32::try_from(length.div_ceil(block)).unwrap_or(u32::MAX);
        match iterations.parse::<NonZeroU32>() {
            Ok(iterations) if iterations.get() <= most => Ok(Self::Pbkdf2(derivation, iterations)),
            _ => Err(format!("its iterations are not a number from 1 to {most}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::PasswordHash;

    /// Hashes of "pass word", generated with `openssl dgst`, `openssl kdf` and libxcrypt.
    const HASHES: &[&str] = &[
        "$emqx$md5$prefix$c2FsdA==$SqWFX41Bz58xQRB5f4mwFA==",
        "$emqx$sha$suffix$c2FsdA==$UFAL1Y6rU6p3E9OM0Q51KWVEkV0=",
        "$emqx$sha256$prefix$$eJgOJX9BJDf7+TQ3h7wA7FsQY2QpvAALKQEHM1sIl4Y=",
        "$emqx$sha512$suffix$c2FsdA==$/gOOYeOM+bPtbv5kRoqkO3ZcCKuuecTjj40rM4Yo0pPMkQxI9a+grI/MKelHvt047O//hilUV/CWDSjc9wZM9A==",
        "$emqx$pbkdf2-md4$7$c2FsdA==$csBwChxiTjRUlLvV7JlkLZ5PmJkaz/GUbY4+VnKobyoU",
        "$emqx$pbkdf2-md5$7$c2FsdA==$GJnZHuMlmlvo1guRrIxp6edBqh2/pQkwaQ2UfhTuRDTA",
        "$emqx$pbkdf2-ripemd160$7$c2FsdA==$UrvnhOE+mSTVqbURqJU/Or7r0GyD3sywWgEODAKT4R8T",
        "$emqx$pbkdf2-sha$7$c2FsdA==$CTM2qcESl+Em6rN1aLV7veSTzCvzpzWO1tNTdpu7Qanw",
        "$emqx$pbkdf2-sha224$7$c2FsdA==$80fhsVS6M1w68fTCLb6owUqbO6JyKW8+cKvoq08etxDH",
        "$emqx$pbkdf2-sha256$7$c2FsdA==$YFRh7p8Quj7fpsyd2ejLSc91MbfySH0XXHrS9l31Qnhn",
        "$emqx$pbkdf2-sha384$7$c2FsdA==$ziEx6Gx6SRN3T0LEgLIW3DKDwIInwVhlJQBzgN5WiwGm",
        "$emqx$pbkdf2-sha512$7$c2FsdA==$IP9BEBG3xbwUl0WhnFm5J5SbGFFSoC7De8S3p2CuwQ2T",
        "$2a$05$QuartetQuartetQuartet.qd89xnLnp9PuWd8EsJT8QJNOKVxxwJC",
        "$2b$05$QuartetQuartetQuartet.qd89xnLnp9PuWd8EsJT8QJNOKVxxwJC",
    ];

    #[test]
    fn each_emqx_hash_format_matches_only_its_password() {
        for text in HASHES {
            let hash = PasswordHash::read(text).expect(text);
            assert!(hash.verify(b"pass word"), "{text}");
            assert!(!hash.verify(b"pass Word") && !hash.verify(b""), "{text}");
        }
    }

    #[test]
    fn hash_matches_only_with_the_right_salt_position_or_either() {
        for (text, right, wrong) in [(HASHES[0], "prefix", "suffix"), (HASHES[1], "suffix", "prefix")] {
            let matches = |position| {
                PasswordHash::read(&text.replace(right, position)).expect(text).verify(b"pass word")
            };
            assert!(matches("either") && !matches(wrong), "{text}");
        }
    }

    #[test]
    fn truncated_malformed_or_too_expensive_hashes_are_rejected() {
        for (text, said) in [
            ("$emqx$sha256$prefix$$", "no whole hash"),
            ("$emqx$md5$middle$$AAAAAAAAAAAAAAAAAAAAAA==", "position"),
            ("$emqx$pbkdf2-sha$1$$", "less than 10"),
            ("$emqx$pbkdf2-md5$5000001$$AAAAAAAAAAAAAAAAAAAAAAAA", "1 to 5000000"),
            ("$2b$16$abcdefghijklmnopqrstuu5Lo0g67CiD3M4RpN1BmBb4Crp5w7dbK", "cost"),
            ("$2b$10$abc", "not whole"),
        ] {
            let wrong = PasswordHash::read(text).expect_err(text);
            assert!(wrong.contains(said), "{wrong}");
        }
    }
}
