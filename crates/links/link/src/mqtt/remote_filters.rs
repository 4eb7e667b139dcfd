//! The subscriptions of a link at another broker. They must not overlap: a broker may send one copy of a message for each.

use quartet_packet::TopicFilter;

/// Filters that match each topic of `filters` exactly once. Where two overlap, one that covers both replaces them.
pub(crate) fn disjoint(filters: &[TopicFilter]) -> Vec<TopicFilter> {
    let mut all: Vec<TopicFilter> = Vec::new();
    for filter in filters {
        let mut filter = filter.clone();
        while let Some((place, both)) =
            (0..).zip(&all).find_map(|(place, other)| Some((place, merged(other, &filter)?)))
        {
            all.remove(place);
            filter = both;
        }
        all.push(filter);
    }
    all
}

/// The narrowest filter that covers both; `None` if no topic matches both.
fn merged(one: &TopicFilter, other: &TopicFilter) -> Option<TopicFilter> {
    // A wildcard in the first level does not match topics that begin with `$` [MQTT-4.7.2-1].
    if one.as_str().starts_with('$') != other.as_str().starts_with('$') {
        return None;
    }
    let (mut one, mut other, mut levels) = (one.as_str().split('/'), other.as_str().split('/'), Vec::new());
    loop {
        match (one.next(), other.next()) {
            (None, None) => break,
            (Some("#"), _) | (_, Some("#")) => {
                levels.push("#");
                break;
            }
            (Some(one), Some(other)) if one == other => levels.push(one),
            (Some("+"), Some(_)) | (Some(_), Some("+")) => levels.push("+"),
            _ => return None,
        }
    }
    TopicFilter::try_from(levels.join("/").as_str()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_filters_are_merged_into_one_that_covers_them() {
        for (given, wanted) in [
            ("a/b a/c b/#", "a/b a/c b/#"),
            ("a/b a/# a a/b", "a/#"),
            ("a/+/c a/b/+ a/x/y a/b", "a/b a/+/+"),
            ("a/b/c +/x +/# $SYS/a", "+/# $SYS/a"),
            ("a/+ a/+/+", "a/+ a/+/+"),
        ] {
            let given: Vec<_> =
                given.split(' ').map(|text| TopicFilter::try_from(text).expect(text)).collect();
            let found = disjoint(&given);
            let mut found: Vec<_> = found.iter().map(TopicFilter::as_str).collect();
            let mut wanted: Vec<_> = wanted.split(' ').collect();
            found.sort_unstable();
            wanted.sort_unstable();
            assert_eq!(found, wanted);
        }
    }
}
