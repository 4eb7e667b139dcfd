//! Reads the users of an import: lines of JSON, a table with headings, or the lines of a password file.

use std::collections::HashMap;

use quartet_admin::users::UserFields;
use quartet_node::authentication::password_hash;
use quartet_node::operation::admin::user_fields;

/// Most faults that are reported at once.
const MOST_FAULTS: usize = 20;

const COLUMNS: &str =
    "name, password, secret, hash, groups, client_ids, only_own_client_ids, until, note, disabled";

/// A line's number, with its user or what is wrong.
type Line = (usize, Result<UserFields, String>);

/// All users of a text. With `are_generated` its passwords are random secrets.
///
/// # Errors
/// The first faults, each with its line. None repeats a secret.
pub(super) fn read(text: &str, are_generated: bool) -> Result<Vec<UserFields>, Vec<(usize, String)>> {
    let (mut users, mut faults) = (Vec::new(), Vec::new());
    let (mut names, mut client_ids) = (HashMap::new(), HashMap::new());
    for (number, line) in lines(text) {
        let checked = line.and_then(|mut user| {
            if are_generated && user.secret.is_none() {
                user.secret = user.password.take();
            }
            user_fields::check(&user)?;
            if let Some(first) = names.insert(user.name.clone(), number) {
                return Err(format!("{:?} is in line {first} too; remove one", user.name));
            }
            for id in user.client_ids.iter().flatten() {
                if let Some(first) = client_ids.insert(id.clone(), number) {
                    return Err(format!(
                        "the client id {id:?} is in line {first} too; only one user can have it"
                    ));
                }
            }
            Ok(user)
        });
        match checked {
            Ok(user) => users.push(user),
            Err(fault) => faults.push((number, fault)),
        }
        if faults.len() >= MOST_FAULTS {
            break;
        }
    }
    if faults.is_empty() { Ok(users) } else { Err(faults) }
}

fn lines(text: &str) -> Box<dyn Iterator<Item = Line> + '_> {
    let all = (1..)
        .zip(text.lines())
        .filter(|(_, line)| !line.trim().is_empty() && !line.trim_start().starts_with('#'));
    let Some((number, first)) = all.clone().next() else { return Box::new(std::iter::empty()) };
    if first.trim_start().starts_with('{') {
        return Box::new(all.map(|(number, line)| (number, of_json(line))));
    }
    // Excel may put a line before the headings that names the separator.
    let (number, first) = all.clone().find(|(_, line)| !line.starts_with("sep=")).unwrap_or((number, first));
    let separator = [b',', b';', b'\t']
        .into_iter()
        .find(|separator| first.as_bytes().contains(separator))
        .unwrap_or(b',');
    if first.split(char::from(separator)).any(|heading| column(heading) == "name") {
        let before: usize = text.split_inclusive('\n').take(number - 1).map(str::len).sum();
        return table(&text[before..], number - 1, separator);
    }
    Box::new(all.map(|(number, line)| (number, of_line(line))))
}

fn of_json(line: &str) -> Result<UserFields, String> {
    serde_json::from_str(line).map_err(|error| match error.to_string() {
        text if text.starts_with("unknown field") => text,
        // The library's text may quote a value.
        _ => format!(
            "it is no user in JSON, at column {}; `quartet user export` shows the form",
            error.column()
        ),
    })
}

/// `name`, `name:password` or `name:hash`.
fn of_line(line: &str) -> Result<UserFields, String> {
    let (name, secret) = line.split_once(':').map_or((line, None), |(name, secret)| (name, Some(secret)));
    if name.contains([',', ';', '\t']) || name.starts_with('"') {
        return Err(format!(
            "it has the columns of a table; put a line of headings first, out of: {COLUMNS}"
        ));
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

fn column(heading: &str) -> String {
    let name = heading.trim().trim_matches('"').to_lowercase().replace([' ', '-'], "_");
    match name.as_str() {
        "user" | "username" | "user_name" => "name".to_owned(),
        "group" | "client_id" => name + "s",
        _ => name,
    }
}

fn table(text: &str, lines_before: usize, separator: u8) -> Box<dyn Iterator<Item = Line> + '_> {
    let mut records = csv::ReaderBuilder::new()
        .delimiter(separator)
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes())
        .into_records();
    let columns: Vec<String> = records.next().and_then(Result::ok).iter().flatten().map(column).collect();
    if let Some(unknown) =
        columns.iter().find(|name| !name.is_empty() && !COLUMNS.split(", ").any(|known| known == *name))
    {
        return Box::new(std::iter::once((
            lines_before + 1,
            Err(format!("there is no column {unknown:?}; there are: {COLUMNS}")),
        )));
    }
    // The library's count of lines is one short after CR LF.
    let (mut counted, mut number) = (0, lines_before + 1);
    Box::new(records.flatten().filter(|record| record.iter().any(|cell| !cell.trim().is_empty())).map(
        move |record| {
            let from = record.position().map_or(counted, |position| position.byte() as usize);
            let start = from + text[from..].find(|character| !matches!(character, '\r' | '\n')).unwrap_or(0);
            number += text[counted..start].matches('\n').count();
            counted = start;
            let mut user = UserFields::default();
            let set = record.iter().enumerate().try_for_each(|(place, cell)| {
                set(&mut user, columns.get(place).map_or("", String::as_str), cell)
            });
            (number, set.map(|()| user))
        },
    ))
}

/// An empty cell is an empty value, except for secrets and flags, which stay as they are.
fn set(user: &mut UserFields, column: &str, cell: &str) -> Result<(), String> {
    let (trimmed, filled) = (cell.trim(), |text: &str| (!text.is_empty()).then(|| text.to_owned()));
    let list = || Some(cell.split([',', ';']).map(str::trim).filter_map(filled).collect());
    let flag = || match trimmed.to_lowercase().as_str() {
        "" => Ok(None),
        "true" | "yes" | "1" => Ok(Some(true)),
        "false" | "no" | "0" => Ok(Some(false)),
        _ => Err(format!("{column} is true or false")),
    };
    match column {
        "name" => trimmed.clone_into(&mut user.name),
        "password" => user.password = filled(cell),
        "secret" => user.secret = filled(trimmed),
        "hash" => user.hash = filled(trimmed),
        "groups" => user.groups = list(),
        "client_ids" => user.client_ids = list(),
        "only_own_client_ids" => user.only_own_client_ids = flag()?,
        "until" => user.until = filled(trimmed).or_else(|| Some("never".to_owned())),
        "note" => user.note = Some(trimmed.to_owned()),
        "disabled" => user.disabled = flag()?,
        _ if trimmed.is_empty() => {}
        _ => return Err("it has more cells than there are headings; put quotation marks around a cell that has the separator".to_owned()),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> String {
        serde_json::to_string(&read(text, false).unwrap_or_else(|faults| panic!("{faults:?}"))).expect("JSON")
    }

    #[test]
    fn each_form_gives_the_same_users() {
        let expected = r#"[{"name":"ann","password":"a:b, c"},{"name":"press-7"}]"#;
        for text in [
            "# users\nann:a:b, c\n\n press-7 \n",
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
    fn faults_have_their_line_and_no_secret() {
        for (text, line, said) in [
            ("ann,hunter2\n", 1, "headings"),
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
}
