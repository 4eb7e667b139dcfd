//! The user names and passwords of the benchmark's clients.

use std::rc::Rc;

use crate::Error;
use crate::options::Options;

/// The most bytes of the file: enough for the logins of a million users.
const LARGEST: u64 = 128 << 20;

/// The user name and password that one client sends in CONNECT.
#[derive(Debug)]
pub(crate) struct Login {
    pub(crate) name: Option<String>,
    pub(crate) password: Option<String>,
}

/// The logins from the file of `--users`, or else the single login that all clients share. The list is never empty.
pub(crate) struct Logins(Vec<Rc<Login>>);

impl Logins {
    pub(crate) fn read(options: &Options) -> Result<Self, Error> {
        let Some(path) = &options.users else {
            return Ok(Self(vec![Rc::new(Login {
                name: options.username.clone(),
                password: options.password.clone(),
            })]));
        };
        let wrong = |why: String| {
            Error::Usage(format!(
                "--users {}: {why}; give a file with NAME:PASSWORD on each line",
                path.display()
            ))
        };
        let text = quartet_text_file::read(path, LARGEST).map_err(|error| wrong(error.to_string()))?;
        let mut logins = Vec::new();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.is_empty()) {
            let (name, password) =
                line.split_once(':').ok_or_else(|| wrong(format!("line {number} has no colon")))?;
            logins.push(Rc::new(Login { name: Some(name.to_owned()), password: Some(password.to_owned()) }));
        }
        if logins.is_empty() { Err(wrong("it is empty".to_owned())) } else { Ok(Self(logins)) }
    }

    /// Returns the login for client number `client` of this thread or process. The threads or processes take the logins round-robin, so
    /// that a divided run uses the same logins as an undivided one.
    pub(crate) fn of(&self, options: &Options, client: u32) -> Rc<Login> {
        let line = client * options.parts() + options.part.unwrap_or(0);
        Rc::clone(&self.0[line as usize % self.0.len()])
    }
}
