//! Parses the input file of `quartet user import`: JSON lines, a CSV table with headings, or a password file.

use super::table::{COLUMNS, UserTable, column, is_other_heading};

use std::collections::HashMap;

use quartet_admin::users::UserFields;
use quartet_authentication::password_hash;
use quartet_operators::admin::user_fields;
use quartet_units::grouped;
use serde_json::value::RawValue;

/// Maximum number of errors reported for one file.
const MOST_FAULTS: usize = 20;

/// A line number, and either the user parsed from that line or an error message.
pub(super) type Line = (usize, Result<UserFields, String>);

/// A line number and an error message. The message never quotes a secret.
pub(super) type Fault = (usize, String);

/// Maximum number of users in a file. Validating that many takes about 300 MB of memory.
const MOST_USERS: usize = 2_000_000;

/// An import file whose format has been detected. It is parsed twice, to validate and then to send, so that the parsed users are never all
/// in memory.
pub(super) struct UserFile<'a> {
    text: &'a str,
    table: Option<UserTable<'a>>,
    /// Whether the file's passwords are random secrets (`--generated`), which need no slow hash.
    are_generated: bool,
}

/// The lines that are neither empty nor comments, with their numbers.
fn filled_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !line.trim_start().starts_with('#'))
}

fn first_letter(text: &str) -> Option<char> {
    filled_lines(text).next()?.1.trim_start().chars().next()
}

impl<'a> UserFile<'a> {
    pub(super) fn open(
        text: &'a str,
        are_generated: bool,
        ignored_columns: &[String],
    ) -> Result<Self, Fault> {
        let is_one_list = first_letter(text) == Some('[') && text.matches(['{', ',']).count() > MOST_USERS;
        if let Some(line) =
            filled_lines(text).nth(MOST_USERS + 1).map(|(line, _)| line).or(is_one_list.then_some(1))
        {
            return Err((
                line,
                format!(
                    "a file has at most {} lines, or values in a list; import it in parts",
                    grouped(MOST_USERS as u64)
                ),
            ));
        }
        let table = if matches!(first_letter(text), Some('{' | '[')) {
            None
        } else {
            UserTable::open(text, ignored_columns)?
        };
        if table.is_none()
            && let Some((line, first)) = filled_lines(text).next()
            && is_other_heading(first.trim().trim_matches([',', ';']))
            && !first.contains(':')
        {
            return Err((line, format!("{first:?} may be a heading or a user; make `name` the first line")));
        }
        Ok(Self { text, table, are_generated })
    }

    /// The headings of the columns that are not read.
    pub(super) fn passed_over(&self) -> &[String] {
        self.table.as_ref().map_or(&[], |table| &table.passed_over)
    }

    /// Validates the whole file. Returns the sorted user names, or the first errors (at most `MOST_FAULTS`).
    pub(super) fn check(&self) -> Result<Vec<String>, Vec<Fault>> {
        let (mut names, mut client_ids) = (HashMap::new(), HashMap::new());
        let mut check = |number, user: UserFields| {
            user_fields::check(&user)?;
            if let Some(first) = names.insert(user.name.clone(), number) {
                return Err(format!("{:?} is in line {first} too; remove one", user.name));
            }
            let taken = user
                .client_ids
                .iter()
                .flatten()
                .find_map(|id| Some((id, client_ids.insert(id.clone(), number)?)));
            taken.map_or(Ok(()), |(id, first)| {
                Err(format!("the client id {id:?} is in line {first} too; only one user can have it"))
            })
        };
        let faults = self
            .lines()
            .filter_map(|(number, user)| Some((number, user.and_then(|user| check(number, user)).err()?)));
        let faults = Vec::from_iter(faults.take(MOST_FAULTS));
        let mut names = Vec::from_iter(names.into_keys());
        names.sort_unstable();
        if faults.is_empty() { Ok(names) } else { Err(faults) }
    }

    /// The users of a file that has passed [`check`](Self::check).
    pub(super) fn users(&self) -> impl Iterator<Item = UserFields> {
        self.lines().filter_map(|(_, user)| user.ok())
    }

    fn lines(&self) -> impl Iterator<Item = Line> {
        let lines: Box<dyn Iterator<Item = Line>> = match (&self.table, first_letter(self.text)) {
            (Some(table), _) => Box::new(table.lines()),
            (None, Some('[')) => of_json_list(self.text),
            (None, Some('{')) => {
                Box::new(filled_lines(self.text).map(|(number, line)| (number, of_json(line))))
            }
            (None, _) => Box::new(filled_lines(self.text).map(|(number, line)| (number, of_line(line)))),
        };
        lines.map(|(number, mut line)| {
            if let Ok(user) = &mut line
                && self.are_generated
                && user.secret.is_none()
            {
                user.secret = user.password.take();
            }
            (number, line)
        })
    }
}

fn of_json_list(text: &str) -> Box<dyn Iterator<Item = Line> + '_> {
    let items: Vec<&RawValue> = match serde_json::from_str(text) {
        Ok(items) => items,
        Err(error) => {
            return Box::new(std::iter::once((
                error.line(),
                Err(format!("it is no list in JSON, at column {}", error.column())),
            )));
        }
    };
    let (mut counted, mut number) = (0, 1);
    Box::new(items.into_iter().map(move |item| {
        let start = item.get().as_ptr().addr() - text.as_ptr().addr();
        number += text[std::mem::replace(&mut counted, start)..start].matches('\n').count();
        (number, of_json(item.get()))
    }))
}

fn of_json(line: &str) -> Result<UserFields, String> {
    // Require an object, because serde would also accept an array of the field values in order.
    if !line.trim_start().starts_with('{') {
        return Err("it is no user in JSON; `quartet user export` shows the form".to_owned());
    }
    serde_json::from_str(line).map_err(|error| match unknown_field(line) {
        Some(name) => {
            format!("unknown field `{}`; `quartet user export` shows the form", name.escape_debug())
        }
        // Do not include serde's error message, which may quote a password.
        None => format!(
            "it is no user in JSON, at column {}; `quartet user export` shows the form",
            error.column()
        ),
    })
}

fn unknown_field(line: &str) -> Option<String> {
    let fields: serde_json::Map<_, _> = serde_json::from_str(line).ok()?;
    fields.into_iter().map(|(name, _)| name).find(|name| !UserFields::has(name))
}

/// Parses a line of a password file: `name`, `name:password` or `name:hash`.
fn of_line(line: &str) -> Result<UserFields, String> {
    let (name, secret) = line.split_once(':').map_or((line, None), |(name, secret)| (name, Some(secret)));
    if name.contains([',', ';', '\t']) || name.starts_with(['"', '<', '{', '[', '|']) {
        let cells = Vec::from_iter(name.split([',', ';', '\t', '|']).map(|cell| cell.trim_matches('"')));
        // Only a row of headings is quoted, since a cell of any other row may be a secret.
        let first =
            match is_other_heading(cells[0]) || cells.iter().any(|cell| column(cell) == Some("password")) {
                true => format!(" that begins with {:?}", cells[0]),
                false => String::new(),
            };
        return Err(format!(
            "it is a row of a table{first}, and no column has the heading `name`; the first line needs headings, out of: {}",
            COLUMNS.join(", ")
        ));
    }
    if column(name) == Some("name") && name != "user" {
        return Err(
            "it may be a heading or a user; put the headings into the first line, between commas".to_owned()
        );
    }
    let mut parts = line.split([' ', ',', ';', '\t']).next().unwrap_or_default().split(':');
    if (0..6)
        .all(|_| parts.next().is_some_and(|part| part.len() == 2 && u8::from_str_radix(part, 16).is_ok()))
        || name == "urn"
    {
        return Err("it may be one name, such as a MAC address, or NAME:PASSWORD; for names, put the heading `name` into the first line".to_owned());
    }
    let is_hash =
        |secret: &&str| password_hash::kind(secret.trim()).is_some() || secret.starts_with("PBKDF2$");
    Ok(UserFields {
        name: name.trim().to_owned(),
        hash: secret.filter(is_hash).map(|hash| hash.trim().to_owned()),
        password: secret.filter(|secret| !is_hash(secret)).map(str::to_owned),
        ..UserFields::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, are_generated: bool) -> Result<Vec<UserFields>, Vec<Fault>> {
        let file = UserFile::open(text, are_generated, &[]).map_err(|fault| vec![fault])?;
        file.check().map(|_| file.users().collect())
    }

    fn json(text: &str) -> String {
        serde_json::to_string(&read(text, false).unwrap_or_else(|faults| panic!("{faults:?}"))).expect("JSON")
    }

    #[test]
    fn every_file_format_parses_to_the_same_users() {
        let expected = r#"[{"name":"ann","password":"a:b, c"},{"name":"press-7"}]"#;
        for text in [
            "# users\nann:a:b, c\n\n press-7 \n",
            "[{\"name\":\"ann\",\n\"password\":\"a:b, c\"}, {\"name\":\"press-7\"}]",
            "Devices of hall 2;;\n\nSite;User Name;Password\nx;ann;a:b, c\n# gone\ny;press-7\n",
            "name,password\nann,\"a:b, c\"\n#bob,x\npress-7",
            "{\"name\":\"ann\",\"password\":\"a:b, c\"}\n{\"name\":\"press-7\"}",
            "Username,Password\r\nann,\"a:b, c\"\r\npress-7,\r\n,\r\n",
            "sep=;\n\"name\";\"password\";\nann;a:b, c;\npress-7\n",
            "password\tname\na:b, c\tann\n\tpress-7\n",
        ] {
            assert_eq!(json(text), expected, "{text}");
        }
        assert_eq!(
            json("name,groups,disabled\nx,b; a,TRUE"),
            r#"[{"name":"x","groups":["b","a"],"disabled":true}]"#
        );
    }

    #[test]
    fn errors_report_the_line_number_and_never_quote_a_secret() {
        for (text, line, said) in [
            ("ann,hunter2\n", 1, "headings"),
            ("hunter2,ann\n", 1, "headings"),
            ("Login,password\nann,hunter2\n", 1, "begins with \"Login\""),
            ("client_id\npress-1\n", 1, "\"client_id\" may be a heading"),
            ("# devices\nDevice ID\npress-1\n", 2, "may be a heading"),
            ("Login\nann\n", 1, "may be a heading"),
            ("name,disabled\nann,VERO\n", 2, "not \"VERO\""),
            ("name,disabled\nann,hunter2\n", 2, "true or false"),
            ("name,disabled,password\nann,sunshine\n", 2, "true or false"),
            ("name,password\na,x\n,\nLogin,password\n", 4, "second table"),
            ("user_id,login,password\n1,ann,x\n", 1, "under user_id or under \"login\""),
            ("name,note\na,b\n,\nUser,Site\n", 4, "second table"),
            ("name,note\na,b\n,\nExported on Monday,\n", 4, "a remark"),
            ("name,note\na,b\n,\nExported by,Bob\n", 4, "a remark"),
            ("name,note\na,b\n,\nTotal,1\n", 4, "a remark"),
            ("name,password,note\na,x,\"Hall 2\nb,hunter2,Hall 3\n", 2, "quotation mark"),
            ("name,password,note\na,x,\"Hall 2\nb,hunter2,12\"\n", 2, "looks like a row"),
            ("name,password\na,x\nname,password\n", 3, "second table"),
            ("name,note\na,b\n(1 row)\n", 3, "a remark"),
            ("name,username\na,b\n", 1, "second column"),
            ("name,Is active\na,no\n", 1, "--ignore-column"),
            ("AA:BB:CC:00:11:22\n", 1, "MAC address"),
            ("name,until\na,01/02/2031\n", 2, "2031-02-01 or 2031-01-02"),
            ("name,until\na,47849\n", 2, "a number"),
            ("[\n[\"a\",\"hunter2\"]]", 2, "no user in JSON"),
            ("ann:hunter2\nbob\nann:x\n", 3, "in line 1 too"),
            ("ann:$2y$hunter2\n", 1, "the hash"),
            ("name,pasword\nann,hunter2\n", 1, "no column"),
            ("# x\r\nname,secret\r\n\r\nbob,\r\nann,hunter2\r\n", 5, "too short"),
            ("name,password\nann,x,hunter2\n", 2, "more cells"),
            ("name,client_id\na,x\nb,x\n", 3, "only one user"),
            ("{\"name\":\"ann\",\"groups\":\"hunter2\"}", 1, "no user in JSON"),
        ] {
            let Err(faults) = read(text, false) else { panic!("{text} is read") };
            assert!(
                faults[0].0 == line && faults[0].1.contains(said) && !faults[0].1.contains("hunter2"),
                "{text}: {faults:?}"
            );
        }
    }

    #[test]
    fn ordinary_tables_give_the_same_users_as_clean_ones() {
        for (text, clean) in [
            ("user_id,username\n7,a\n", "name\na\n"),
            ("user_id\na\nb\n", "name\na\nb\n"),
            ("user_id,password,is_superuser\na,x,false\n", "name,password\na,x\n"),
            ("name,group\na,admin\n,\nb,user\n", "name,group\na,admin\nb,user\n"),
            ("site;name\nHall 1;a\n;\nHall 2;b\n", "name\na\nb\n"),
            ("name;disabled\na;VRAI\nb;FAUX\n", "name,disabled\na,true\nb,false\n"),
        ] {
            assert_eq!(json(text), json(clean), "{text}");
        }
    }

    #[test]
    fn local_date_formats_are_accepted_if_the_column_is_unambiguous() {
        for cells in [
            "01.02.2031",
            "2031/02/01",
            "1 Feb 2031",
            "February 1, 2031",
            "01/02/2031\nb;13/02/2031",
            "2/1/2031 12:00 AM\nb;2/13/2031",
        ] {
            assert!(
                json(&format!("name;until\na;{cells}")).starts_with(r#"[{"name":"a","until":"2031-02-01"}"#),
                "{cells}"
            );
        }
    }

    #[test]
    fn file_with_too_many_lines_is_rejected_before_parsing() {
        assert!(UserFile::open(&"a\n".repeat(MOST_USERS + 2), false, &[]).is_err());
    }
}
