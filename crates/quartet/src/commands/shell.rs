//! Quotes the arguments of printed commands, so that users can paste them into a shell.

use std::path::Path;

use super::table::escaped;

/// Returns the path as a single shell argument, in quotes if necessary.
pub(crate) fn quoted(path: &Path) -> String {
    // Quoting fails only for a NUL, which is escaped by then.
    shlex::try_quote(&escaped(&path.to_string_lossy())).unwrap_or_default().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_quoted_only_if_they_contain_special_characters() {
        assert_eq!(quoted(Path::new("./quartet-dev")), "./quartet-dev");
        assert_eq!(quoted(Path::new("my dir")), "'my dir'");
        assert_eq!(quoted(Path::new("it's")), "\"it's\"");
    }
}
