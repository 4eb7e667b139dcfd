//! Words for commands that people copy into a shell.

use std::path::Path;

use super::table::escaped;

/// A path as one word of a shell.
pub(crate) fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    match !text.is_empty()
        && text.chars().all(|letter| letter.is_alphanumeric() || "/._-+:@".contains(letter))
    {
        true => text.into_owned(),
        false => format!("'{}'", escaped(&text).replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_survive_a_shell() {
        assert_eq!(quoted(Path::new("./quartet-dev")), "./quartet-dev");
        assert_eq!(quoted(Path::new("my dir")), "'my dir'");
        assert_eq!(quoted(Path::new("it's")), "'it'\\''s'");
    }
}
