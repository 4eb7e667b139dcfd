//! Password hashes, in the formats of password files.
//!
//! ```text
//!   $argon2id$v=19$m=19456,t=2,p=1$salt$hash    from `quartet passwd` (the PHC string format)
//!   SCRAM-SHA-256$iterations:salt$keys          keys for SCRAM, which can also check a plain password
//!   $7$iterations$salt$hash                     Mosquitto 2.0 and later: PBKDF2 with HMAC-SHA512
//!   $6$salt$hash                                older Mosquitto: SHA-512 of password and salt
//!   $2b$cost$…                                  bcrypt, also with `$2a$`
//!   $emqx$function$parameter$salt$hash          the other hashes of EMQX, from `quartet import`
//! ```

mod emqx;

use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

use argon2::password_hash::PasswordHasher;
use argon2::{Algorithm, Argon2, MIN_SALT_LEN, Params, Version};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{self, SHA512};
use aws_lc_rs::pbkdf2::{self, PBKDF2_HMAC_SHA512};
use base64::engine::DecodePaddingMode;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use base64::{Engine as _, alphabet};

use super::scram_keys::{self, ScramKeys};
pub use emqx::EmqxHash;

/// Maximum memory cost of an Argon2 hash, in KiB. A node with little memory computes less (`hashing.rs`).
const MOST_MEMORY: u32 = 256 << 10;

/// The bytes that a hash from [`PasswordHash::make`] takes.
pub(crate) const USUAL_MEMORY: u64 = Params::DEFAULT_M_COST as u64 * 1024;

/// Maximum passes of Argon2, and maximum iterations of PBKDF2. At either limit a hash takes seconds of CPU time, longer than clients wait.
const MOST_PASSES: u32 = 64;
const MOST_ITERATIONS: u32 = 10_000_000;

/// The accepted bcrypt cost factors. At the highest, a hash takes seconds.
const BCRYPT_COSTS: RangeInclusive<u32> = 4..=15;

/// Minimum length of an Argon2 hash in bytes. With a shorter hash, a matching password is easier to guess.
const SHORTEST_ARGON2: usize = 10;

/// A Base64 decoder for Argon2 hashes. The PHC format has no padding, but some tools write it, so padding is optional.
const UNPADDED: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Length of the salt for a new hash, in bytes.
const SALT: usize = 16;

/// A parsed hash.
#[derive(Clone)]
pub enum PasswordHash {
    /// Argon2, as `quartet passwd` makes it.
    Argon2 {
        /// The algorithm with the parameters of this hash.
        hasher: Box<Argon2<'static>>,
        /// The salt.
        salt: Box<[u8]>,
        /// The hash that the correct password produces.
        hash: Box<[u8]>,
    },
    /// The keys of SCRAM-SHA-256.
    Scram(ScramKeys),
    /// PBKDF2 with SHA-512: Mosquitto 2.0 and later.
    Pbkdf2 {
        /// The PBKDF2 iteration count.
        iterations: NonZeroU32,
        /// The salt.
        salt: Box<[u8]>,
        /// The hash that the correct password produces.
        hash: Box<[u8]>,
    },
    /// One round of SHA-512: Mosquitto before 2.0.
    Sha512 {
        /// The salt.
        salt: Box<[u8]>,
        /// The hash that the correct password produces.
        hash: Box<[u8]>,
    },
    /// A bcrypt hash, kept in its text form.
    Bcrypt(Box<str>),
    /// A salted digest or a PBKDF2 hash imported from the EMQX broker.
    Emqx(EmqxHash),
}

impl PasswordHash {
    /// Hashes a new password: Argon2id with the first parameters that OWASP recommends.
    ///
    /// # Errors
    /// Fails if the Argon2 library reports an error.
    pub fn make(password: &[u8]) -> Result<String, argon2::password_hash::Error> {
        let salt = rand::random::<[u8; SALT]>();
        Ok(Argon2::default().hash_password_with_salt(password, &salt)?.to_string())
    }

    /// Parses a hash.
    ///
    /// # Errors
    /// Returns a message if the hash is malformed, of an unsupported kind, or too expensive to check.
    pub fn read(text: &str) -> Result<Self, String> {
        // No kind of hash has that many parts, and a line of nothing but `$` must not fill the memory.
        let parts: Vec<&str> = text.splitn(8, '$').collect();
        match parts.as_slice() {
            ["", "argon2id" | "argon2i" | "argon2d", ..] => argon2(&parts),
            [scram_keys::METHOD, _, _] => {
                ScramKeys::read(text.split_once('$').map_or("", |(_, keys)| keys)).map(Self::Scram)
            }
            ["", "7", iterations, salt, hash] => {
                let iterations =
                    iterations.parse().ok().filter(|count: &NonZeroU32| count.get() <= MOST_ITERATIONS);
                let Some(iterations) = iterations else {
                    return Err(format!("its iterations are not a number from 1 to {MOST_ITERATIONS}"));
                };
                let (salt, hash) = salt_and_hash(salt, hash)?;
                Ok(Self::Pbkdf2 { iterations, salt, hash })
            }
            ["", "6", salt, hash] => {
                let (salt, hash) = salt_and_hash(salt, hash)?;
                Ok(Self::Sha512 { salt, hash })
            }
            ["", "2a" | "2b", _, _] => match text.parse::<bcrypt::HashParts>() {
                Ok(parts) if BCRYPT_COSTS.contains(&parts.get_cost()) => Ok(Self::Bcrypt(text.into())),
                Ok(_) => Err(format!(
                    "its bcrypt cost is not from {} to {}",
                    BCRYPT_COSTS.start(),
                    BCRYPT_COSTS.end()
                )),
                Err(_) => Err("its bcrypt hash is not whole; write it anew".to_owned()),
            },
            ["", "emqx", function, parameter, salt, hash] => {
                EmqxHash::read(function, parameter, salt, hash).map(Self::Emqx)
            }
            _ => Err(match kind(text) {
                Some(kind) => format!(
                    "its hash ({kind}) is not whole, or of a kind that Quartet does not support; set the password again: \
                     `quartet passwd FILE USER`"
                ),
                None => "it is no hash of a password; `quartet passwd FILE USER` writes one".to_owned(),
            }),
        }
    }

    /// The bytes that [`verify`](Self::verify) takes, beyond some kilobytes.
    pub(crate) fn memory(&self) -> u64 {
        match self {
            Self::Argon2 { hasher, .. } => u64::from(hasher.params().m_cost()) * 1024,
            Self::Scram(_) | Self::Pbkdf2 { .. } | Self::Sha512 { .. } | Self::Bcrypt(_) | Self::Emqx(_) => 0,
        }
    }

    /// Whether the password matches. The time depends only on the parameters, and not on the result.
    pub(crate) fn verify(&self, password: &[u8]) -> bool {
        match self {
            Self::Argon2 { hasher, salt, hash } => {
                let mut found = vec![0; hash.len()];
                let made = hasher.hash_password_into(password, salt, &mut found);
                made.is_ok() && verify_slices_are_equal(&found, hash).is_ok()
            }
            Self::Bcrypt(text) => bcrypt::verify(password, text).unwrap_or(false),
            Self::Emqx(hash) => hash.verify(password),
            Self::Scram(keys) => keys.are_of(password),
            Self::Pbkdf2 { iterations, salt, hash } => {
                pbkdf2::verify(PBKDF2_HMAC_SHA512, *iterations, salt, password, hash).is_ok()
            }
            Self::Sha512 { salt, hash } => {
                let mut context = digest::Context::new(&SHA512);
                context.update(password);
                context.update(salt);
                verify_slices_are_equal(context.finish().as_ref(), hash).is_ok()
            }
        }
    }
}

/// Parses the PHC string format. The library's parser refuses salts over 48 bytes, which Argon2 allows.
fn argon2(parts: &[&str]) -> Result<PasswordHash, String> {
    let cut_off = || "its Argon2 hash was cut off; write it anew".to_owned();
    let wrong = |what: &str| format!("its Argon2 hash is invalid: {what}");
    let [_, algorithm, rest @ ..] = parts else { return Err(cut_off()) };
    let algorithm = Algorithm::new(algorithm).map_err(|error| wrong(&error.to_string()))?;
    let (version, rest) = match rest {
        [version, rest @ ..] if version.starts_with("v=") => match *version {
            "v=19" => (Version::V0x13, rest),
            "v=16" => (Version::V0x10, rest),
            other => return Err(wrong(&format!("{other:?} is not a supported version; use 16 or 19"))),
        },
        rest => (Version::V0x10, rest),
    };
    let [params, salt, hash] = rest else { return Err(cut_off()) };
    let params: Params =
        params.parse().map_err(|error| format!("its Argon2 parameters are wrong: {error}"))?;
    if params.m_cost() > MOST_MEMORY || params.t_cost() > MOST_PASSES {
        return Err(format!(
            "its hash takes {} KiB and {} passes, more than the limit for one client ({MOST_MEMORY} and {MOST_PASSES})",
            params.m_cost(),
            params.t_cost()
        ));
    }
    let bytes = |text: &str| UNPADDED.decode(text).map_err(|_| wrong("its salt or hash is no base64"));
    let (salt, hash) = (bytes(salt)?, bytes(hash)?);
    if salt.len() < MIN_SALT_LEN || hash.len() < SHORTEST_ARGON2 {
        return Err(cut_off());
    }
    let hasher = Box::new(Argon2::new(algorithm, version, params));
    Ok(PasswordHash::Argon2 { hasher, salt: salt.into(), hash: hash.into() })
}

/// Prefixes of common hash formats, each with the name that error messages use for it.
const KINDS: [(&str, &str); 19] = [
    ("$argon2", "Argon2"),
    ("$7$", "Mosquitto's PBKDF2"),
    ("$6$", "Mosquitto's SHA-512, or that of crypt"),
    ("SCRAM-SHA-256$", "SCRAM"),
    ("$emqx$", "EMQX"),
    ("$2a$", "bcrypt"),
    ("$2b$", "bcrypt"),
    ("$2x$", "bcrypt"),
    ("$2y$", "bcrypt"),
    ("$1$", "MD5 of crypt"),
    ("$apr1$", "MD5 of Apache"),
    ("$5$", "SHA-256 of crypt"),
    ("$y$", "yescrypt"),
    ("$gy$", "yescrypt"),
    ("$scrypt$", "scrypt"),
    ("$pbkdf2", "PBKDF2 of passlib"),
    ("pbkdf2_sha", "PBKDF2 of Django"),
    ("{SHA}", "SHA-1 of LDAP"),
    ("{SSHA", "salted SHA of LDAP"),
];

/// Returns the name of a hash's format, even of an unsupported one. `None` if the text has no known hash prefix.
pub fn kind(text: &str) -> Option<&'static str> {
    KINDS.into_iter().find(|(begin, _)| text.starts_with(begin)).map(|(_, kind)| kind)
}

type Bytes = Box<[u8]>;

/// Decodes the Base64 salt and hash of a Mosquitto entry. The hash must have all 64 bytes, because a shorter one is easier to match by
/// guessing.
fn salt_and_hash(salt: &str, hash: &str) -> Result<(Bytes, Bytes), String> {
    let bytes = |text: &str| STANDARD.decode(text).ok().filter(|bytes| !bytes.is_empty());
    match (bytes(salt), bytes(hash)) {
        (Some(salt), Some(hash)) if hash.len() == digest::SHA512_OUTPUT_LEN => Ok((salt.into(), hash.into())),
        _ => Err("its salt or hash is not whole; write it anew".to_owned()),
    }
}

impl fmt::Debug for PasswordHash {
    /// Prints only the algorithm, to keep the hash out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Argon2 { .. } => "Argon2(…)",
            Self::Scram(_) => "Scram(…)",
            Self::Pbkdf2 { .. } => "Pbkdf2(…)",
            Self::Sha512 { .. } => "Sha512(…)",
            Self::Bcrypt(_) => "Bcrypt(…)",
            Self::Emqx(_) => "Emqx(…)",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes of "pass word" written by `mosquitto_passwd` 2.0, with and without `-H sha512`.
    const MOSQUITTO: [&str; 2] = [
        "$6$ELGr+fLCdHrRVvmH$pF6AUgPKuh1Oo6C0CzqQw8B4TO43Juq0HK++39ngwKMyRx1sX4J8bl6j5EJ9MFZ2mgt9UKhjh4CnszANbZKtUA==",
        "$7$101$0x7v+8PEVnWd9F6D$mEvydCOxlJbYmhUhjnO5bAtZo68IkEJNLJVm5sb0Jke+NQ+37M61RWmv4so5ub5W4fMolEPRU4dgX6L7WxT4Rw==",
    ];

    #[test]
    fn mosquitto_and_new_argon2_hashes_match_only_their_password() {
        let ours = PasswordHash::make(b"pass word").expect("made");
        assert!(ours.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{ours}");
        for text in MOSQUITTO.into_iter().chain([ours.as_str()]) {
            let hash = PasswordHash::read(text).expect(text);
            assert!(hash.verify(b"pass word"), "{text}");
            assert!(!hash.verify(b"pass Word") && !hash.verify(b""), "{text}");
        }
        assert_ne!(ours, PasswordHash::make(b"pass word").expect("made"), "salted");
    }

    /// The hash comes from the Argon2 reference implementation: `echo -n password | argon2 somesalt -id -t 2 -m 16 -p 1`.
    #[test]
    fn hash_from_the_argon2_reference_implementation_is_verified() {
        let text = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        assert!(PasswordHash::read(text).expect("read").verify(b"password"));
    }

    /// The hashes come from Python's argon2-cffi 25.1. The first has a 64-byte salt and an 80-byte output, more than the PHC string format
    /// allows. The second uses the older version 16.
    #[test]
    fn argon2_hashes_with_a_long_salt_or_the_old_version_are_verified() {
        for text in [
            "$argon2id$v=19$m=1024,t=2,p=1$AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gISIjJCUmJygpKissLS4vMDEyMzQ1Njc4OTo7PD0+Pw$\
             CnIYhmbjOScUh4rx67yHnc9g1gfFJbP1PBrv6RUfuXIRnUZXnXts533DA581tkJwSJzEueoP2+DKhdGKQl8NCDe+CRCxrhR1z/CqPMJmInE",
            "$argon2i$v=16$m=64,t=1,p=1$AAECAwQFBgcICQoLDA0ODw$3SWVW6ltZWo+If6bRoxh2HM394AeeTXkMBXrO1YBvnE",
        ] {
            let hash = PasswordHash::read(text).expect(text);
            assert!(hash.verify(b"secret") && !hash.verify(b"Secret"), "{text}");
        }
    }

    #[test]
    fn error_for_an_unsupported_hash_names_its_format() {
        for (text, said) in [
            ("$2y$10$abcdefghijklmnopqrstuu5Lo0g67CiD3M4RpN1BmBb4Crp5w7dbK", "(bcrypt)"),
            ("{SSHA}MTIzNDU2Nzg5MDEyMzQ1Njc4OTBhYmNk", "(salted SHA of LDAP)"),
            ("$7$101$0x7v", "(Mosquitto's PBKDF2) is not whole"),
            ("secret", "it is no hash of a password"),
        ] {
            let wrong = PasswordHash::read(text).expect_err(text);
            assert!(wrong.contains(said), "{wrong}");
        }
    }

    #[test]
    fn invalid_hashes_are_refused() {
        for text in [
            "",
            "secret",
            "$5$a$b",
            "$6$$",
            "$6$ELGr+fLCdHrRVvmH$c2hvcnQ=",
            "$7$0$ELGr+fLCdHrRVvmH$c2hvcnQ=",
            "$argon2id$v=19$m=19456,t=2,p=1",
            "$argon2id$v=19$m=19456,t=2,p=1$c29tZXNhbHQ",
            "$argon2id$v=19$m=4000000,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc",
        ] {
            assert!(PasswordHash::read(text).is_err(), "{text}");
        }
    }
}
