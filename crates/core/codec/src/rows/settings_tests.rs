//! Tests the encoding of the replicated settings, in the `Configure` command and in the header row of the stored state.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use quartet_broker::{
    Broker, BrokerBuilder, Capability, ClusterCommand, Configure, Effects, NEWEST_CLUSTER_VERSION, Row,
    Settings, Upgrade,
};

use crate::command::{decode_cluster_command, strategy};
use crate::rows::{decode_row, put_row};
use crate::settings::NO_SUCH_VALUE;

fn apply(broker: &mut Broker, command: ClusterCommand) {
    broker.apply(command, &mut Effects::all());
}

fn stored(broker: &Broker) -> Bytes {
    let mut bytes = BytesMut::new();
    put_row(&Row::Header(broker.freeze().header().clone()), &mut bytes);
    bytes.freeze()
}

#[test]
fn header_row_stores_settings_as_numbered_pairs_from_cluster_version_4() {
    let mut broker = Broker::new(7, Settings { maximum_inflight: 5, events: true, ..Settings::default() });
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
fn unknown_invalid_or_repeated_setting_is_a_decode_error() {
    let why = |bytes| decode_cluster_command(Bytes::from_static(bytes)).expect_err("refused").why;
    assert_eq!(why(b"\x20\x02\x01\x05\xff\xff\x03\x01"), "unknown setting; run a newer release");
    assert_eq!(why(b"\x20\x01\x17\x7f"), NO_SUCH_VALUE, "of when_queue_full");
    assert_eq!(why(b"\x20\x01\x01\x80\x80\x04"), NO_SUCH_VALUE, "65,536 in 16 bits");
    assert_eq!(why(b"\x20\x02\x01\x05\x01\x06"), "the numbers of settings do not ascend");
}

proptest! {
    /// Settings must survive storing and loading even if `Configure` was proposed for a newer cluster version than the one in force.
    /// `BrokerBuilder` also verifies the state's digest.
    #[test]
    fn any_settings_survive_storing_and_loading_at_every_cluster_version(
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
            let has_migrated = Capability::KeepsByDefault.is_in(cluster_version);
            if proposed_for <= applied_in && applied_in <= cluster_version && !has_migrated {
                prop_assert_eq!(broker.settings(), &settings.clone().known_to(proposed_for));
            }
        }
        if proposed_for <= applied_in && Capability::KeepsByDefault.is_in(applied_in) {
            // Only the retired choices differ from what was proposed.
            let when_queue_full = broker.settings().when_queue_full;
            let proposed = settings.known_to(proposed_for).with_retired_of(broker.settings());
            prop_assert_eq!(broker.settings(), &Settings { when_queue_full, ..proposed });
        }
    }
}
