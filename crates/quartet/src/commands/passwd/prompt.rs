//! Asks for a password at the terminal, without showing it.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};

use anyhow::{Context, bail, ensure};
use nix::sys::signal::{Signal, killpg};
use nix::sys::termios::{LocalFlags, SetArg, SpecialCharacterIndices, Termios, tcgetattr, tcsetattr};
use nix::unistd::getpgrp;

/// The character that Ctrl-C sends. It is read as input during the prompt, because a signal would end the process with the terminal's echo
/// still off.
const CTRL_C: u8 = 3;

/// Maximum length in bytes of an input line on a Linux terminal.
const LONGEST_LINE: usize = 4096;

/// Prompts for a password and its confirmation, and repeats until both are the same.
pub(crate) fn new_password(user: &str) -> anyhow::Result<Vec<u8>> {
    let terminal = OpenOptions::new().read(true).write(true).open("/dev/tty");
    let terminal = terminal.context("there is no terminal to ask for a password; give it with --stdin")?;
    loop {
        let password = ask(&terminal, &format!("password of {user}: "))?;
        if ask(&terminal, "once more: ")? == password {
            return Ok(password);
        }
        writeln!(&terminal, "the two passwords are different; try again")?;
    }
}

fn ask(terminal: &File, question: &str) -> anyhow::Result<Vec<u8>> {
    // Hides the input first, since typing may begin as soon as the question appears.
    let hidden = HiddenInput::over(terminal)?;
    write!(&*terminal, "{question}")?;
    // One read of a terminal returns one line.
    let mut line = vec![0; LONGEST_LINE];
    let length = (&*terminal).read(&mut line)?;
    line.truncate(length);
    drop(hidden);
    writeln!(&*terminal)?;
    if line.contains(&CTRL_C) {
        // Send SIGINT to the process group, as the terminal would have done. That also stops a script that asks for many passwords.
        killpg(getpgrp(), Signal::SIGINT).ok();
        bail!("nothing is changed");
    }
    ensure!(line.pop() == Some(b'\n'), "the terminal was closed; nothing is changed");
    Ok(line)
}

/// Hides what is typed until this value is dropped.
struct HiddenInput<'a> {
    terminal: &'a File,
    before: Termios,
}

impl<'a> HiddenInput<'a> {
    fn over(terminal: &'a File) -> anyhow::Result<Self> {
        let before = tcgetattr(terminal).context("the terminal")?;
        let mut silent = before.clone();
        silent.local_flags.remove(LocalFlags::ECHO | LocalFlags::ISIG);
        // Make Ctrl-C end the line like Enter, so that the read returns.
        silent.local_flags.insert(LocalFlags::ICANON);
        silent.control_chars[SpecialCharacterIndices::VEOL as usize] = CTRL_C;
        tcsetattr(terminal, SetArg::TCSAFLUSH, &silent).context("the terminal")?;
        Ok(Self { terminal, before })
    }
}

impl Drop for HiddenInput<'_> {
    fn drop(&mut self) {
        // Ignore a failure to restore the settings: it means that the terminal is closed.
        tcsetattr(self.terminal, SetArg::TCSAFLUSH, &self.before).ok();
    }
}
