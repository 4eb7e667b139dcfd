//! Masks a link's secrets, such as API keys, in error messages. A server may echo the request in its response, and read-only operators can
//! see these errors.

use std::cmp::Reverse;

use percent_encoding::percent_decode_str;

/// A URL part or header value of at least this many bytes is masked wherever it occurs. A shorter one is masked only at the end of a word,
/// because it may be part of harmless words.
const DISTINCT: usize = 8;

/// The minimum length in bytes at which a query or header value is masked by itself. A shorter value, as in `v=1`, is masked only together
/// with its name, or it would match unrelated numbers.
const SHORTEST_ALONE: usize = 4;

/// The strings to mask in error messages, each with a flag that says whether it matches only at the end of a word.
pub(super) struct Masking(Vec<(String, bool)>);

impl Masking {
    /// Collects the strings to mask from a link's secrets, its URL path with the query, and its headers in the form `NAME=VALUE`.
    pub(super) fn new(secrets: Vec<String>, path: &str, headers: &[String]) -> Self {
        let (path, query) = path.split_once('?').unwrap_or((path, ""));
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let mut pieces = Vec::from_iter(segments.map(|segment| {
            if segment.len() < DISTINCT { format!("/{segment}") } else { segment.to_owned() }
        }));
        for pair in query.split('&').chain(headers.iter().map(String::as_str)) {
            // In a value such as `Token abc`, only the last word is the secret.
            let value = pair.split_once('=').and_then(|(_, value)| value.split_whitespace().next_back());
            pieces.push(value.filter(|value| value.len() >= SHORTEST_ALONE).unwrap_or(pair).to_owned());
        }
        // Also mask each long part of the URL by itself, because a server may escape the separators when it echoes the URL.
        let parts = [path, query].into_iter().flat_map(|text| text.split(['/', '?', '&', '=']));
        pieces.extend(parts.filter(|part| part.len() >= DISTINCT).map(str::to_owned));
        let pieces = pieces
            .into_iter()
            .flat_map(|piece| [percent_decode_str(&piece).decode_utf8_lossy().into_owned(), piece]);
        let mut all = Vec::from_iter(secrets.into_iter().map(|secret| (secret, false)));
        all.extend(pieces.map(|piece| (piece.clone(), piece.len() < DISTINCT)));
        all.retain(|(key, _)| !key.is_empty());
        // Mask the longest strings first, because one secret may contain another.
        all.sort_by_key(|(key, _)| Reverse(key.len()));
        Self(all)
    }

    pub(super) fn apply(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, (key, is_word)| {
            if *is_word { without_word(&text, key) } else { text.replace(key, "…") }
        })
    }
}

/// Replaces `word` by `…` wherever no letter or digit follows it. The preceding character is not checked, because it may belong to an
/// escape such as `%3D`.
fn without_word(text: &str, word: &str) -> String {
    let mut parts = text.split(word);
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |shown, behind| {
        shown
            + if behind.starts_with(|next: char| next.is_ascii_alphanumeric()) { word } else { "…" }
            + behind
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_and_long_secrets_are_masked_but_unrelated_words_are_not() {
        let masking = Masking::new(
            vec!["pw".into()],
            "/in/T0123456?key=sesame7&v=1&sig=a%2Bbc",
            &["X-Key=Token open".into()],
        );
        for (answer, shown) in [
            ("no /in/T0123456?key=sesame7&v=1&sig=a%2Bbc", "no …/…?key=…&…&sig=…"),
            ("wrong: 'sesame7', key%3Dsesame7, a+bc, Token open, pw", "wrong: '…', key%3D…, …, Token …, …"),
            ("error in line 1, opening /index", "error in line 1, opening /index"),
        ] {
            assert_eq!(masking.apply(answer), shown);
        }
    }
}
