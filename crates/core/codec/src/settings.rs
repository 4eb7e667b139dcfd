//! Encodes the replicated settings, for the `Configure` command and for the header row of the stored state.
//!
//! ```text
//!   from cluster version 4 on   count (number value)…       ascending; a setting that is left out has its old value
//!   before                value × 20   policy × 5      the policies are left out or stand elsewhere
//! ```

use quartet_broker::{SETTINGS, Setting, Settings};

use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

pub(crate) const NO_SUCH_VALUE: &str =
    "a setting has a value that this release does not know; run a newer release";

pub(crate) fn put_numbered(out: &mut Writer<'_>, settings: &Settings) {
    out.length(settings.changed().count());
    for (setting, value) in settings.changed() {
        out.u16(setting.number);
        out.u64(value);
    }
}

/// Decodes settings that are stored as (number, value) pairs. An unknown setting number is an error, because a node that skipped it would
/// apply the log differently.
pub(crate) fn numbered(reader: &mut Reader) -> Result<Settings, Malformed> {
    let (mut settings, mut last) = (Settings::default(), 0);
    for _ in 0..reader.count(2)? {
        let number = reader.u16()?;
        if number <= last {
            return Err(reader.malformed("the numbers of settings do not ascend"));
        }
        last = number;
        let setting = SETTINGS.iter().find(|setting| setting.number == number);
        let setting = setting.ok_or_else(|| reader.malformed("unknown setting; run a newer release"))?;
        (setting.set)(&mut settings, reader.u64()?).ok_or_else(|| reader.malformed(NO_SUCH_VALUE))?;
    }
    Ok(settings)
}

pub(crate) fn put_in_a_row(out: &mut Writer<'_>, settings: &Settings) {
    Setting::in_fixed_layout().for_each(|setting| out.u64((setting.get)(settings)));
}

pub(crate) fn in_a_row(reader: &mut Reader) -> Result<Settings, Malformed> {
    let mut settings = Settings::default();
    for setting in Setting::in_fixed_layout() {
        (setting.set)(&mut settings, reader.u64()?).ok_or_else(|| reader.malformed(NO_SUCH_VALUE))?;
    }
    Ok(settings)
}

pub(crate) fn put_policies(out: &mut Writer<'_>, settings: &Settings) {
    settings.packed_policies().into_iter().for_each(|word| out.u64(word));
}

pub(crate) fn policies(reader: &mut Reader, settings: &mut Settings) -> Result<(), Malformed> {
    let words = [reader.u64()?, reader.u64()?, reader.u64()?, reader.u64()?, reader.u64()?];
    settings.unpack_policies(words).ok_or_else(|| reader.malformed(NO_SUCH_VALUE))
}
