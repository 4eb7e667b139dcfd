//! Finds the name that a misspelled key probably meant, for "did you mean" suggestions.
//!
//! The edit distance counts inserted, removed, changed and swapped letters (optimal string alignment). Case, `-` and `_` are ignored, since
//! they are the most common typos.

use strsim::osa_distance as distance;

/// Returns the candidate most similar to `written`, or `None` if none is similar. Two names are similar if at most two letters or a third
/// of the letters differ, or if one contains the other.
pub fn nearest<'a>(written: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let written = plain(written);
    candidates
        .into_iter()
        .filter_map(|candidate| {
            let name = plain(candidate);
            let distance = distance(&written, &name);
            let (own, other) = (written.chars().count(), name.chars().count());
            let limit = (own.max(other) / 3).max(2);
            let contained = own.min(other) >= 4 && (name.contains(&written) || written.contains(&name));
            (distance <= limit || contained).then_some((distance, candidate))
        })
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

fn plain(name: &str) -> String {
    name.chars().filter(|c| *c != '-' && *c != '_').flat_map(char::to_lowercase).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEYS: [&str; 4] = ["maximum_packet_size", "receive_maximum", "connect_timeout", "data_dir"];

    #[test]
    fn misspelled_key_is_matched_to_the_intended_key() {
        for (written, meant) in [
            ("maximum_paket_size", "maximum_packet_size"),
            ("max_packet_size", "maximum_packet_size"),
            ("recieve_maximum", "receive_maximum"),
            ("connect-timeout", "connect_timeout"),
            ("connectTimeout", "connect_timeout"),
            ("datadir", "data_dir"),
            ("timeout", "connect_timeout"),
        ] {
            assert_eq!(nearest(written, KEYS), Some(meant), "{written}");
        }
    }

    #[test]
    fn name_unlike_any_key_gets_no_suggestion() {
        for written in ["", "x", "bridge", "password_file"] {
            assert_eq!(nearest(written, KEYS), None, "{written}");
        }
    }

    #[test]
    fn swapping_adjacent_letters_counts_as_one_edit() {
        assert_eq!(distance(&plain("abcd"), &plain("abdc")), 1);
        assert_eq!(distance(&plain("kitten"), &plain("sitting")), 3);
        assert_eq!(distance(&plain(""), &plain("abc")), 3);
    }
}
