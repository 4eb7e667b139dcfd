//! Protects against CSRF: a sign-in cookie is accepted only if the request comes from the web console's own page.
//!
//! `SameSite` is not enough: it also lets other ports and subdomains use the cookie. Browsers say where a request comes from in three ways,
//! and no page can forge them:
//!
//! ```text
//!   Sec-Fetch-Site   only with HTTPS or on localhost, and not for WebSockets
//!   Origin           for WebSockets and for changes
//!   Referer          for the rest
//! ```
//! Comparing with `Host` is not enough, because proxies replace it or drop its port. So a cookie also stores the origin of the page that
//! signed in.

use hyper::HeaderMap;
use hyper::header::{AsHeaderName, HOST, ORIGIN, REFERER};

/// Whether the request was sent by the console's own page. `signed_in_at` is the origin stored in the cookie.
pub(super) fn is_sender(headers: &HeaderMap, signed_in_at: &str) -> bool {
    if let Some(site) = text(headers, "sec-fetch-site") {
        return site == "same-origin";
    }
    let Some((scheme, rest)) =
        text(headers, ORIGIN).or(text(headers, REFERER)).and_then(|url| url.split_once("://"))
    else {
        return false;
    };
    let host = rest.split('/').next().unwrap_or_default();
    // Do not trust a match of `Referer` and `Host` that has no port. A proxy may have dropped the port from `Host`, and the referrer is
    // then a page on another port.
    let has_port = host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let is_host = Some(host) == text(headers, HOST) && (has_port || headers.contains_key(ORIGIN));
    is_host || is_origin(signed_in_at, scheme, host)
}

/// Browsers write an origin in small letters and without the default port. `public_url` may be written otherwise.
fn is_origin(origin: &str, scheme: &str, host: &str) -> bool {
    let default_port = if scheme == "https" { ":443" } else { ":80" };
    let [own, other] = [origin, &format!("{scheme}://{host}")]
        .map(|origin| origin.strip_suffix(default_port).unwrap_or(origin).to_ascii_lowercase());
    own == other
}

pub(super) fn text(headers: &HeaderMap, name: impl AsHeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a request with these headers may use a cookie that was issued to the origin `http://q.example:81`.
    fn counts(lines: &[(&'static str, &str)]) -> bool {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.insert(*name, value.parse().expect("a header"));
        }
        is_sender(&headers, "http://q.example:81")
    }

    #[test]
    fn console_page_is_recognised_even_if_a_proxy_rewrites_the_host_header() {
        for host in ["q.example:81", "q.example", "127.0.0.1:9884"] {
            assert!(counts(&[("host", host), ("sec-fetch-site", "same-origin")]));
            assert!(counts(&[("host", host), ("origin", "http://q.example:81")]));
            assert!(counts(&[("host", host), ("referer", "http://q.example:81/console/")]));
        }
        assert!(
            counts(&[("host", "q.example:82"), ("referer", "http://q.example:82/console/")]),
            "another node"
        );
    }

    #[test]
    fn request_from_another_origin_is_not_accepted_as_the_consoles() {
        let own = ("referer", "http://q.example:81/console/");
        for host in [("host", "q.example:81"), ("host", "q.example")] {
            assert!(!counts(&[host]));
            assert!(!counts(&[host, own, ("sec-fetch-site", "same-site")]));
            assert!(!counts(&[host, own, ("origin", "null")]));
            for page in ["http://q.example:811", "http://a.q.example:81", "http://q.example:81.evil.example"]
            {
                assert!(!counts(&[host, own, ("origin", page)]), "{page}");
                assert!(!counts(&[host, ("referer", &format!("{page}/http://q.example:81/"))]), "{page}");
            }
            assert!(!counts(&[host, ("referer", "http://q.example/")]));
        }
    }

    #[test]
    fn public_url_may_have_capitals_and_the_default_port() {
        let headers = HeaderMap::from_iter([(ORIGIN, "https://q.example".parse().expect("a header"))]);
        assert!(is_sender(&headers, "https://Q.Example:443"));
        for other in ["https://q.example:80", "https://q.example:4430", "http://q.example:443"] {
            assert!(!is_sender(&headers, other), "{other}");
        }
    }
}
