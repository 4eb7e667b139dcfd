//! Asks for a password at the terminal, without showing it.

use std::io::ErrorKind;

use anyhow::anyhow;

/// Prompts for a password and its confirmation, and repeats until both are the same.
pub(crate) fn new_password(user: &str) -> anyhow::Result<Vec<u8>> {
    let mut complaint = "";
    loop {
        let password = ask(&format!("{complaint}password of {user}: "))?;
        if ask("once more: ")? == password {
            return Ok(password.into_bytes());
        }
        complaint = "the two passwords are different; try again\n";
    }
}

fn ask(question: &str) -> anyhow::Result<String> {
    rpassword::prompt_password(question).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof | ErrorKind::Interrupted => {
            anyhow!("no password was typed; nothing is changed")
        }
        _ => anyhow!("there is no terminal to ask for a password; give it with --stdin: {error}"),
    })
}
