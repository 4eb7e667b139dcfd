//! The bytes of the replicated settings, in a command and in the header of a stored state.
//!
//! ```text
//!   from cluster version 4 on   count (number value)…       ascending; a setting that is left out has its old value
//!   before                value × 20   policy × 5      the policies are left out or stand elsewhere
//! ```

use quartet_broker::{SETTINGS, Setting, Settings};

use super::{Malformed, Reader, Writer};

const NO_SUCH_VALUE: &str = "a setting has a value that this release does not know; run a newer release";

pub(super) fn put_numbered(out: &mut Writer<'_>, settings: &Settings) {
    out.length(settings.changed().count());
    for (setting, value) in settings.changed() {
        out.u16(setting.number);
        out.u64(value);
    }
}

/// An unknown number is an error: a node that skipped it would apply the log differently.
pub(super) fn numbered(reader: &mut Reader) -> Result<Settings, Malformed> {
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

pub(super) fn put_in_a_row(out: &mut Writer<'_>, settings: &Settings) {
    Setting::in_a_row().for_each(|setting| out.u64((setting.get)(settings)));
}

pub(super) fn in_a_row(reader: &mut Reader) -> Result<Settings, Malformed> {
    let mut settings = Settings::default();
    for setting in Setting::in_a_row() {
        (setting.set)(&mut settings, reader.u64()?).ok_or_else(|| reader.malformed(NO_SUCH_VALUE))?;
    }
    Ok(settings)
}

pub(super) fn put_policies(out: &mut Writer<'_>, settings: &Settings) {
    settings.packed_policies().into_iter().for_each(|word| out.u64(word));
}

pub(super) fn policies(reader: &mut Reader, settings: &mut Settings) -> Result<(), Malformed> {
    let words = [reader.u64()?, reader.u64()?, reader.u64()?, reader.u64()?, reader.u64()?];
    settings.unpack_policies(words).ok_or_else(|| reader.malformed(NO_SUCH_VALUE))
}

#[cfg(test)]
mod tests {
    use bytes::{Bytes, BytesMut};
    use proptest::prelude::*;
    use quartet_broker::{
        Broker, BrokerBuilder, ClusterCommand, Configure, Effects, NEWEST_CLUSTER_VERSION, Row, Upgrade,
    };

    use super::*;
    use crate::command::{decode_cluster_command, strategy};
    use crate::rows::{decode_row, put_row};

    fn apply(broker: &mut Broker, command: ClusterCommand) {
        broker.apply(command, &mut Effects::all());
    }

    fn stored(broker: &Broker) -> Bytes {
        let mut bytes = BytesMut::new();
        put_row(&Row::Header(broker.freeze().header().clone()), &mut bytes);
        bytes.freeze()
    }

    #[test]
    fn the_header_changes_its_form_with_cluster_version_4() {
        let mut broker =
            Broker::new(7, Settings { maximum_inflight: 5, events: true, ..Settings::default() });
        apply(&mut broker, ClusterCommand::Upgrade(Upgrade { cluster_version: 3 }));
        let (old, digest) = (stored(&broker), broker.digest().to_be_bytes());
        assert!(old.starts_with(b"\0\0\0\0\0\0\0\x07\x03\x05\xa0\x8d\x06\x80\x80\x80\x80\x01\0"), "{old:x}");
        assert!(old.ends_with(&[&digest[..], b"\x01\0\0\0\x03", b"\0\0\0\0"].concat()), "{old:x}");

        apply(&mut broker, ClusterCommand::Upgrade(Upgrade { cluster_version: 4 }));
        let (new, digest) = (stored(&broker), broker.digest().to_be_bytes());
        assert!(new.starts_with(b"\0\0\0\0\0\0\0\x07\x04\x02\x01\x05\x1a\x01\0\0\x01\x01"), "{new:x}");
        assert!(new.ends_with(&[&digest[..], &[0; 15]].concat()), "{new:x}");
    }

    #[test]
    fn what_is_not_known_is_not_skipped() {
        let why = |bytes| decode_cluster_command(Bytes::from_static(bytes)).expect_err("refused").why;
        assert_eq!(why(b"\x20\x02\x01\x05\xff\xff\x03\x01"), "unknown setting; run a newer release");
        assert_eq!(why(b"\x20\x01\x17\x7f"), NO_SUCH_VALUE, "of when_queue_full");
        assert_eq!(why(b"\x20\x01\x01\x80\x80\x04"), NO_SUCH_VALUE, "65,536 in 16 bits");
        assert_eq!(why(b"\x20\x02\x01\x05\x01\x06"), "the numbers of settings do not ascend");
    }

    proptest! {
        /// This also holds if the command comes before its cluster version. The builder compares the digest.
        #[test]
        fn any_settings_are_loaded_again_before_and_after_each_upgrade(
            settings in strategy::settings(),
            proposed_for in 1..=NEWEST_CLUSTER_VERSION,
            applied_in in 1..=NEWEST_CLUSTER_VERSION,
        ) {
            let mut broker = Broker::new(7, Settings::default());
            for cluster_version in 1..=NEWEST_CLUSTER_VERSION {
                apply(&mut broker, ClusterCommand::Upgrade(Upgrade { cluster_version }));
                if cluster_version == applied_in {
                    apply(&mut broker, ClusterCommand::Configure(Configure::new(settings.clone(), proposed_for)));
                }
                let Ok(Row::Header(header)) = decode_row(&[1], stored(&broker)) else { panic!("no header") };
                prop_assert_eq!(&BrokerBuilder::new(header)?.finish()?, &broker);
            }
            if proposed_for <= applied_in {
                prop_assert_eq!(broker.settings(), &settings.known_to(proposed_for));
            }
        }
    }
}
