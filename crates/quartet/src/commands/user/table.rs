//! Parses users from a CSV table with headings. Ambiguous input is an error.

use quartet_admin::users::UserFields;

use super::file::{Fault, Line};
use super::local_date::DateOrder;
use super::records::{Records, unguarded};

pub(super) const COLUMNS: [&str; 12] = [
    "name",
    "password",
    "secret",
    "hash",
    "groups",
    "client_ids",
    "only_own_client_ids",
    "until",
    "note",
    "disabled",
    "no_secret",
    "tenant",
];

const LONGEST_COLUMN: usize = "only_own_client_ids".len();

/// Word prefixes that suggest a column affects who may log in. An unknown column with such a heading is an error, unless `--ignore-column`
/// names it.
const OF_ACCESS: [&str; 18] = [
    "pass", "pw", "secret", "hash", "salt", "token", "group", "role", "enabl", "disabl", "activ", "inactiv",
    "status", "lock", "block", "expir", "valid", "until",
];

/// Number of lines at the top of the file that are searched for the headings, not counting empty lines and comments.
const FIRST_LINES: usize = 10;

/// The most bytes of a word for true or false, such as `VERDADERO`.
const LONGEST_FLAG: usize = 9;

pub(super) struct UserTable<'a> {
    /// The user field that each column holds, or `None` for an ignored column.
    columns: Vec<Option<&'static str>>,
    /// The headings of the unknown columns that are ignored without `--ignore-column`.
    pub(super) passed_over: Vec<String>,
    separator: char,
    rows: Records<'a>,
    dates: DateOrder,
}

fn plain(heading: &str) -> String {
    heading.to_lowercase().chars().filter(|letter| letter.is_alphanumeric()).collect()
}

/// Maps a heading to its name in `COLUMNS`, ignoring case, spaces, hyphens and underscores.
pub(super) fn column(heading: &str) -> Option<&'static str> {
    // Each cell of a table is tested too, so this ends at the first character that no heading has.
    let mut word = String::new();
    for letter in heading.trim().chars() {
        if letter.is_ascii_alphabetic() && word.len() < LONGEST_COLUMN {
            word.push(letter.to_ascii_lowercase());
        } else if !matches!(letter, ' ' | '\u{a0}' | '-' | '_') {
            return None;
        }
    }
    match word.as_str() {
        "user" | "username" | "userid" => Some("name"),
        "group" => Some("groups"),
        "clientid" => Some("client_ids"),
        "notes" => Some("note"),
        word => COLUMNS.into_iter().find(|known| known.bytes().filter(|byte| *byte != b'_').eq(word.bytes())),
    }
}

/// Whether a list of names may stand under this word, although it is no heading for names here.
pub(super) fn is_other_heading(word: &str) -> bool {
    const WORDS: [&str; 9] =
        ["id", "login", "account", "client", "device", "deviceid", "devicename", "serial", "serialnumber"];
    column(word).is_some_and(|known| known != "name") || WORDS.contains(&plain(word).as_str())
}

fn may_decide_access(heading: &str) -> bool {
    let is_misspelt =
        |known: &&str| strsim::osa_distance(&plain(heading), &plain(known)) <= 1 + known.len() / 8;
    let mut words = heading.split(|letter: char| !letter.is_alphanumeric()).map(plain);
    COLUMNS.iter().any(is_misspelt)
        || words.any(|word| OF_ACCESS.iter().any(|start| word.trim_start_matches("is").starts_with(start)))
}

fn filled(cells: &[String]) -> usize {
    cells.iter().filter(|cell| !cell.trim().is_empty()).count()
}

/// Counts the cells that are known headings. Returns 0 if the `name` heading is missing.
fn headings(cells: &[String]) -> usize {
    let known = Vec::from_iter(cells.iter().filter_map(|cell| column(cell)));
    if known.contains(&"name") { known.len() } else { 0 }
}

/// Finds the row of headings. Returns its line number, its separator and its cells, or `None` if the text has no such row.
fn find_headings(text: &str) -> Result<Option<(usize, char, Vec<String>)>, Fault> {
    let is_comment =
        |line: &str| line.strip_prefix('#').is_some_and(|rest| !rest.starts_with([',', ';', '\t']));
    // Excel may put a line before the headings that names the separator.
    let lines = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty() && !is_comment(line.trim()) && !line.starts_with("sep="));
    let lines = Vec::from_iter(lines.take(FIRST_LINES));
    let cells = |line, separator| {
        Records::new(line, 0, separator).find_map(|(_, cells)| cells.ok()).unwrap_or_default()
    };
    for (place, (number, line)) in lines.iter().enumerate() {
        let readings = ['|', '\t', ';', ','].map(|separator| (separator, cells(line, separator)));
        let Some((separator, found)) = readings.into_iter().max_by_key(|(_, cells)| headings(cells)) else {
            continue;
        };
        // After the first line, a single cell or a line with `:` is an entry of a name list or a password file, not a row of headings.
        if headings(&found) == 0 || place > 0 && (found.len() == 1 || line.contains(':')) {
            continue;
        }
        return match lines[..place]
            .iter()
            .find(|(_, title)| filled(&cells(title, separator)) >= filled(&found).max(2))
        {
            Some((title, _)) => Err((
                *title,
                format!(
                    "it may be a title or a user, and the headings are in line {number}; remove it, or move it down"
                ),
            )),
            None => Ok(Some((*number, separator, found))),
        };
    }
    Ok(None)
}

impl<'a> UserTable<'a> {
    /// Parses the table's headings, or returns `None` if the text has none. The columns named in `ignored` are skipped, even known ones.
    pub(super) fn open(text: &'a str, ignored: &[String]) -> Result<Option<Self>, Fault> {
        let Some((line, separator, mut found)) = find_headings(text)? else { return Ok(None) };
        while found.pop_if(|heading| heading.trim().is_empty()).is_some() {}
        let (mut columns, mut passed_over) = (Vec::new(), Vec::new());
        // Beside a column of names, `user_id` is a number of the program that has written the table.
        let is_id = |heading: &str| plain(heading) == "userid";
        let is_read = |heading: &str| ignored.iter().all(|other| plain(other) != plain(heading));
        let has_names = found.iter().any(|one| column(one) == Some("name") && !is_id(one) && is_read(one));
        for heading in found {
            let is_wanted = is_read(&heading);
            let (known, remedy) = (
                column(&heading).filter(|_| is_wanted && !(has_names && is_id(&heading))),
                format!("rename it, or add --ignore-column {heading:?}"),
            );
            match known {
                Some(name) if columns.contains(&known) => {
                    return Err((line, format!("{heading:?} is a second column for {name}; {remedy}")));
                }
                None if is_wanted && may_decide_access(&heading) => {
                    return Err((
                        line,
                        format!("there is no column {heading:?}, only {}; {remedy}", COLUMNS.join(", ")),
                    ));
                }
                None if is_wanted => passed_over.push(heading),
                Some(_) | None => {}
            }
            columns.push(known);
        }
        if let Some(other) = passed_over.iter().find(|heading| !has_names && is_other_heading(heading)) {
            let remedy = "rename the column of names to `name`";
            return Err((line, format!("the names may be under user_id or under {other:?}; {remedy}")));
        }
        let before: usize = text.split_inclusive('\n').take(line).map(str::len).sum();
        let (rows, mut dates) = (Records::new(&text[before..], line + 1, separator), DateOrder::default());
        if let Some(place) = columns.iter().position(|column| *column == Some("until")) {
            rows.clone()
                .filter_map(|(_, cells)| cells.ok()?.into_iter().nth(place))
                .for_each(|cell| dates.see(cell.trim()));
        }
        Ok(Some(Self { columns, passed_over, separator, rows, dates }))
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = Line> {
        let mut follows_gap = false;
        self.rows.clone().filter_map(move |(line, cells)| {
            let follows_gap =
                std::mem::replace(&mut follows_gap, cells.as_ref().is_ok_and(|cells| filled(cells) == 0));
            Some((line, cells.and_then(|cells| self.user(&cells, follows_gap)).transpose()?))
        })
    }

    /// Parses one row into a user. Returns `None` for an empty row or a comment.
    fn user(&self, cells: &[String], follows_gap: bool) -> Result<Option<UserFields>, String> {
        let is_row = |line: &str| line.matches(self.separator).count() + 1 >= self.columns.len();
        if cells.iter().any(|cell| cell.contains('\n') && cell.lines().skip(1).any(is_row)) {
            return Err("a cell goes on in the next line, which looks like a row; close its quotation mark"
                .to_owned());
        }
        let is_comment =
            cells[0].trim_start().starts_with('#') && (self.columns[0] == Some("name") || filled(cells) == 1);
        if filled(cells) == 0 || is_comment {
            return Ok(None);
        }
        if cells[0].starts_with('#') && self.columns[0] != Some("password") {
            return Err("it may be a comment or a user; remove the row, or its #".to_owned());
        }
        let is_whole = cells.len() >= self.columns.len();
        let name = self.columns.iter().zip(cells).find(|(column, _)| **column == Some("name"));
        let name = name.map_or("", |(_, cell)| cell.trim());
        let is_heading = |cell: &str| cell.split([',', ';', '\t']).any(|part| column(part).is_some());
        // An empty row may just set two blocks of users apart.
        let is_doubtful =
            follows_gap && (!is_whole || name.is_empty() || is_heading(name) || is_other_heading(name));
        let has_heading = || cells.iter().any(|cell| is_heading(cell));
        if headings(cells) > 1
            || cells.iter().any(|cell| cell.eq_ignore_ascii_case("name"))
            || is_doubtful && has_heading()
        {
            return Err(
                "it looks like the headings of a second table; import each table from a file of its own"
                    .to_owned(),
            );
        }
        if filled(cells.get(self.columns.len()..).unwrap_or_default()) > 0 {
            return Err("it has more cells than there are headings; put quotation marks around a cell that has the separator".to_owned());
        }
        let may_be_remark = self.columns.len() > 1 && (cells.len() == 1 || follows_gap);
        if may_be_remark {
            let first = cells[0].trim();
            let is_sum = ["total", "sum"].contains(&plain(first).as_str());
            let is_prose = is_sum || first.contains(' ') || plain(first).is_empty();
            // A spreadsheet fills the row of a remark with empty cells, and that of a sum with a number.
            let is_apart = is_doubtful || follows_gap && (is_sum || filled(cells) == 1 || name.contains(' '));
            if is_prose && (cells.len() == 1 || is_apart) {
                return Err("it may be a user or a remark below the table; remove it, or give it all its \
                cells and remove the empty line before it"
                    .to_owned());
            }
        }
        let has_secrets =
            self.columns.iter().flatten().any(|column| ["password", "secret", "hash"].contains(column));
        let mut user = UserFields::default();
        let mut known = self.columns.iter().zip(cells).filter_map(|(column, cell)| Some(((*column)?, cell)));
        known
            .try_for_each(|(column, cell)| set(&mut user, column, cell, self.dates, has_secrets))
            .map(|()| Some(user))
    }
}

/// Sets the user field `column` from a cell. An empty cell clears the field, except that secrets, flags and the tenant stay unchanged.
fn set(
    user: &mut UserFields,
    column: &str,
    raw: &str,
    dates: DateOrder,
    has_secrets: bool,
) -> Result<(), String> {
    let cell = unguarded(raw);
    let (trimmed, filled) = (cell.trim(), |text: &str| (!text.is_empty()).then(|| text.to_owned()));
    let list = || Some(cell.split([',', ';']).map(str::trim).filter_map(filled).collect());
    let flag = || match trimmed.to_lowercase().as_str() {
        "" => Ok(None),
        "true" | "yes" | "1" | "y" | "wahr" | "vrai" => Ok(Some(true)),
        "false" | "no" | "0" | "n" | "falsch" | "faux" => Ok(Some(false)),
        // It may be a secret that has slipped into this column.
        _ if has_secrets || trimmed.len() > LONGEST_FLAG || !trimmed.chars().all(char::is_alphabetic) => {
            Err(format!("{column} is true or false"))
        }
        _ => Err(format!("{column} is true or false, not {trimmed:?}")),
    };
    match column {
        "name" => trimmed.clone_into(&mut user.name),
        "password" => user.password = filled(raw),
        "secret" => user.secret = filled(raw.trim()),
        "hash" => user.hash = filled(trimmed),
        "tenant" => user.tenant = filled(trimmed),
        "groups" => user.groups = list(),
        "client_ids" => user.client_ids = list(),
        "only_own_client_ids" => user.only_own_client_ids = flag()?,
        "until" if matches!(trimmed, "" | "never") => user.until = Some("never".to_owned()),
        "until" => user.until = Some(dates.read(trimmed)?),
        "note" => user.note = Some(trimmed.to_owned()),
        "disabled" => user.disabled = flag()?,
        "no_secret" if flag()? == Some(true) => (user.no_secret, user.keep_secret) = (true, true),
        _ => {}
    }
    Ok(())
}
