//! `[authentication]` and the sections below it: how clients prove who they are.

use jsonwebtoken::Algorithm;
use quartet_units::Span;

use super::choice::Choice;
use super::field::{Field, FieldError, text};
use super::key::Applies::{AtOnce, NextConnection};
use super::layers::Value;
use super::reader::ConfigReader;
use quartet_authentication::http::{self, WhenDown};
use quartet_authentication::jwt::claims::RequiredClaim;
use quartet_authentication::jwt::{self, KeyFile, KeySource, TopicClaims, key_server};
use quartet_authentication::{Config, IdentitySource, Url, UrlError};

/// Returns the configuration that `source` needs to work, as a hint for an error message.
fn needs(source: IdentitySource) -> &'static str {
    match source {
        IdentitySource::Jwt => "key = \"FILE\" and algorithms = [\"…\"] under [authentication.jwt]",
        IdentitySource::PasswordFile => "path = \"passwords\" under [authentication.password_file]",
        IdentitySource::Http => "url = \"https://…\" under [authentication.http]",
    }
}

/// `NAMES` is also the default order of the sources, with the cheapest and most reliable first.
impl Choice for IdentitySource {
    const EXPECTED: &'static str = "write \"jwt\", \"password_file\" or \"http\"";
    const NAMES: &'static [(&'static str, Self)] =
        &[("jwt", Self::Jwt), ("password_file", Self::PasswordFile), ("http", Self::Http)];
}

impl Choice for Algorithm {
    const EXPECTED: &'static str =
        "write HS, RS, PS or ES with 256, 384 or 512 (no ES512), or EdDSA, as \"RS256\"";
    const NAMES: &'static [(&'static str, Self)] = &[
        ("HS256", Self::HS256),
        ("HS384", Self::HS384),
        ("HS512", Self::HS512),
        ("RS256", Self::RS256),
        ("RS384", Self::RS384),
        ("RS512", Self::RS512),
        ("PS256", Self::PS256),
        ("PS384", Self::PS384),
        ("PS512", Self::PS512),
        ("ES256", Self::ES256),
        ("ES384", Self::ES384),
        ("EdDSA", Self::EdDSA),
    ];
}

impl Choice for WhenDown {
    const EXPECTED: &'static str = "write \"deny\" or \"next\"";
    const NAMES: &'static [(&'static str, Self)] = &[("deny", Self::Deny), ("next", Self::Next)];
}

impl Field for Url {
    const EXPECTED: &'static str =
        "write \"https://host:port/path\" or the same with http, as \"http://127.0.0.1:8080/mqtt\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        Self::read(text(value)?).map_err(|error| match error {
            UrlError::Malformed(why) => FieldError::Invalid(why),
            UrlError::Unsupported => FieldError::WrongKind,
        })
    }

    fn toml(&self) -> String {
        format!("{:?}", self.whole())
    }
}

/// One JWT audience, or a list of them. An environment variable always gives just one, because an audience may contain a comma.
struct Audiences(Vec<String>);

impl Field for Audiences {
    const EXPECTED: &'static str = "write text in quotes, or a list of such";

    fn read(value: &Value) -> Result<Self, FieldError> {
        String::read(value).map(|one| vec![one]).or_else(|_| Vec::read(value)).map(Self)
    }

    fn toml(&self) -> String {
        if let [one] = self.0.as_slice() { one.toml() } else { self.0.toml() }
    }
}

impl Field for RequiredClaim {
    const EXPECTED: &'static str = "write \"CLAIM=VALUE\", as \"token_use=access\"";

    fn read(value: &Value) -> Result<Self, FieldError> {
        let (name, value) = text(value)?.split_once('=').ok_or(FieldError::WrongKind)?;
        Ok(Self { name: name.trim().to_owned(), value: value.trim().to_owned() })
    }

    fn toml(&self) -> String {
        format!("{}={}", self.name, self.value).toml()
    }
}

/// Reads `[authentication]` and its subsections.
#[rustfmt::skip]
pub(super) fn read(reader: &mut ConfigReader) -> Config {
    let mut section = reader.section("authentication");
    let order: Vec<IdentitySource> = section.key("order", NextConnection,
        "The order of the checks for a user name and password, after the cluster's own users. The first check that knows the user decides. \
         If the list is empty, all configured checks run, in the order of this page.").or(Vec::new());
    let wrong_passwords_per_address = section.key("wrong_passwords_per_address", AtOnce,
        "How many different wrong passwords may come from one address. Above this limit, passwords from that address are checked only \
         every few seconds. 0 means no limit, which is useful if many clients share the address of a load balancer or a router.").or(1000);
    let jwt = read_jwt(reader);
    let password_file = reader.section("authentication.password_file").key("path", NextConnection,
        "File of user names and password hashes, as `quartet passwd` and `mosquitto_passwd` write it. A changed file is read again. \
         Relative paths start at the configuration file's directory.").file();
    let http = read_http(reader);
    let scram = reader.section("authentication.scram").key("path", NextConnection,
        "File of the users who can authenticate by SCRAM-SHA-256, as `quartet passwd --scram` writes it. It may be the password file.")
        .file();
    let config = Config { order, jwt, password_file, http, scram, wrong_passwords_per_address, ..Config::default() };
    let all = IdentitySource::NAMES.iter().map(|(_, asked)| *asked);
    let configured: Vec<IdentitySource> = all.filter(|asked| is_configured(&config, *asked)).collect();
    if config.order.is_empty() {
        return Config { order: configured, ..config };
    }
    check_order(reader, &config.order, &configured);
    config
}

fn check_order(reader: &mut ConfigReader, order: &[IdentitySource], configured: &[IdentitySource]) {
    let path = "authentication.order";
    for (index, asked) in order.iter().enumerate() {
        let name = asked.name();
        if order[..index].contains(asked) {
            reader.problem(path, format!("{path} has {name:?} twice; remove one"));
        } else if !configured.contains(asked) {
            reader
                .problem(path, format!("{path} has {name:?}, which knows no user; write {}", needs(*asked)));
        }
    }
    for name in configured.iter().filter(|asked| !order.contains(asked)).map(|asked| asked.name()) {
        let text = format!(
            "{path} leaves out {name:?}, so [authentication.{name}] has no effect; add it, or remove the section"
        );
        reader.problem(path, text);
    }
}

#[rustfmt::skip]
fn read_jwt(reader: &mut ConfigReader) -> Option<jwt::Config> {
    let path = "authentication.jwt";
    let mut section = reader.section(path);
    let key = section.key("key", NextConnection,
        "File with the key that checks the signatures of tokens: a secret, or a public key in PEM. A client sends its token as the \
         password. A changed file is read again.").file().map(KeyFile::One);
    let set = section.key("jwks", NextConnection,
        "In place of `key`: a file with a JSON Web Key Set. A changed file is read again.").file().map(KeyFile::Set);
    let url: Option<Url> = section.key("jwks_url", NextConnection,
        "In place of `key`: the address of a JSON Web Key Set (JWKS), or of an OpenID configuration that names one. While that server is \
         down, the last valid keys are used.").optional();
    let authority = section.key("authority", NextConnection,
        "PEM file with the CA of the JWKS server's certificate. By default, the system's CAs are trusted.")
        .only_if((url.as_ref().is_some_and(Url::is_https), "is for a server with TLS; write jwks_url = \"https://…\"")).file();
    let refresh = section.key("jwks_refresh", NextConnection,
        "How often the keys are fetched from `jwks_url`. A token with an unknown key triggers a fetch at once.")
        .or_if(Span::seconds(300), |span| match span.0.as_secs() {
            0 => Err("write at least \"1s\"".to_owned()),
            _ => Ok(()),
        }).0;
    let token = section.key("jwks_token", NextConnection, "File with a bearer token for the JWKS server, as Kubernetes requires.")
        .only_if((url.is_some(), "is for a server; write jwks_url")).file();
    let server = url.map(|url| KeySource::Server(key_server::Config { url, authority, refresh, token }));
    let mut sources: Vec<KeySource> = key.into_iter().chain(set).map(KeySource::File).chain(server).collect();
    let algorithms: Vec<Algorithm> = section.key("algorithms", NextConnection,
        "The algorithms that may sign tokens. Required when a key is configured, since a token may not choose how it is checked.")
        .or(Vec::new());
    let issuer = section.key("issuer", NextConnection, 
        "The value that a token must have in `iss`. By default, the issuer of the OpenID configuration, if there is one.").optional();
    let audiences = section.key("audience", NextConnection, "The value that a token must have in `aud`. In a list, one match is enough.")
        .optional().map_or_else(Vec::new, |Audiences(all)| all);
    let required_claims = section.key("required_claims", NextConnection,
        "Values that a token's claims must equal or contain. If a claim is listed several times, one match is enough. Use dots to select a \
         nested claim, here and in the four keys that end in `_claim`.").or(Vec::new());
    let user_claim = section.key("user_claim", NextConnection, "The claim with the user's name.").or("sub".to_owned());
    let tenant_claim = section.key("tenant_claim", NextConnection,
        "The claim with the name of the client's tenant. A token without it is refused.").optional();
    let publish = section.key("publish_claim", NextConnection,
        "The claim with the topic filters that the client may publish to. If you set this key, set `subscribe_claim` too. The client is \
         then restricted to the filters in the two claims.").optional();
    let subscribe = section.key("subscribe_claim", NextConnection,
        "The claim with the topic filters that the client may subscribe to.").optional();
    let leeway = section.key("leeway", NextConnection, "How far the clocks of this machine and of the issuer may differ.")
        .or_if(Span::seconds(30), |span| match span.0.as_secs() {
            0..=MAXIMUM_LEEWAY => Ok(()),
            _ => Err("expired tokens would be accepted for hours; write 0s to 1h, and set the clocks".to_owned()),
        }).0;
    let problem = match (sources.first(), sources.get(1), algorithms.as_slice(), &publish, &subscribe) {
        (_, Some(KeySource::Server(_)), ..) => Some(("jwks_url", "excludes key and jwks: keys come from a file or from a server; leave one out")),
        (_, Some(_), ..) => Some(("jwks", "excludes key: a file has one key, or a set of them; leave one out")),
        (None, None, [_, ..], ..) => Some(("algorithms", "needs a key; write key = \"FILE\" or jwks = \"FILE\" beside it")),
        (None, None, ..) => None,
        (_, _, [], ..) => Some(("algorithms",
            "must be written with a key, as a token may not choose how it is checked; write what the issuer signs with, as [\"RS256\"]")),
        (_, _, _, Some(_), None) => Some(("publish_claim", "needs subscribe_claim beside it; write both, or none")),
        (_, _, _, None, Some(_)) => Some(("subscribe_claim", "needs publish_claim beside it; write both, or none")),
        _ => None,
    };
    if let Some((key, text)) = problem {
        let key = format!("{path}.{key}");
        reader.problem(&key, format!("{key} {text}"));
    }
    let topic_claims = publish.zip(subscribe).map(|(publish, subscribe)| TopicClaims { publish, subscribe });
    Some(jwt::Config { key: sources.pop()?, algorithms, issuer, audiences, required_claims, user_claim, tenant_claim, topic_claims, leeway })
}

/// The maximum `leeway`, in seconds.
const MAXIMUM_LEEWAY: u64 = 3600;

#[rustfmt::skip]
fn read_http(reader: &mut ConfigReader) -> Option<http::Config> {
    let mut section = reader.section("authentication.http");
    let url: Option<Url> = section.key("url", NextConnection,
        "URL of a server that authenticates clients. It receives passwords, so it needs https unless it is on this machine.").optional();
    let plain_text = section.key("plain_text", NextConnection,
        "Whether `url` may be another machine without TLS. The passwords of all clients can then be read on the network.").or(false);
    let authority = section.key("authority", NextConnection,
        "PEM file with the CA of the authentication server's certificate. By default, the system's CAs are trusted.")
        .only_if((url.as_ref().is_some_and(Url::is_https), "is for a server with TLS; write url = \"https://…\"")).file();
    let timeout = section.key("timeout", NextConnection, "Timeout of an authentication request. After it, the server counts as down.")
        .or_if(Span::seconds(2), |span| match span.0.is_zero() {
            true => Err("no server answers at once; write at least \"100ms\"".to_owned()),
            false => Ok(()),
        }).0;
    let cache = section.key("cache", NextConnection,
        "How long a successful login is cached for the same client and password. Zero: no cache.").or(Span::seconds(30)).0;
    let when_down = section.key("when_down", NextConnection,
        "What happens while the server is down: `deny` tells clients to retry later, `next` tries the next check in `order`.")
        .or(WhenDown::Deny);
    let tenant_key = section.key("tenant_key", NextConnection,
        "The field of the server's answer that holds the name of the client's tenant. Use dots to select a nested field. If an answer \
         lacks this field, the client is refused.")
        .optional();
    if url.as_ref().is_some_and(Url::is_exposed) && !plain_text {
        reader.problem("authentication.http.url", "authentication.http.url sends the passwords of all clients to another machine without \
            TLS; write https://, or allow it with plain_text = true under [authentication.http]");
    }
    Some(http::Config { url: url?, authority, timeout, cache, when_down, tenant_key })
}

fn is_configured(config: &Config, asked: IdentitySource) -> bool {
    match asked {
        IdentitySource::Jwt => config.jwt.is_some(),
        IdentitySource::PasswordFile => config.password_file.is_some(),
        IdentitySource::Http => config.http.is_some(),
    }
}
