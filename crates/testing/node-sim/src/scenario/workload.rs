//! Draws the clients of a seed, and what the operator sets up for them.

use std::time::Duration;

use quartet_client::IdentifierOrder;
use quartet_packet::{QoS, Version};

use crate::client::{Audience, Farewell, Hopping, Plan, Publishing, Subscription};
use crate::cluster::Cluster;
use crate::world::random::{chance, millis, number, pick};

const ANY_QOS: [QoS; 4] = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce, QoS::ExactlyOnce];

/// One queue may get a rule that drops, if the seed `may_drop`.
pub(super) fn draw(cluster: &mut Cluster, may_drop: bool) {
    let (voters, largest) = (cluster.voters.clone(), pick(&[0, 0, 3000, 3000, 40_000, 600_000]));
    let (has_login, has_link) = (chance(25), chance(20));
    if has_login {
        cluster.add_user_and_acl();
    }
    if has_link {
        cluster.add_link();
    }
    let any = || Plan {
        has_login,
        node: chance(40).then(|| pick(&voters)),
        has_websocket: chance(15),
        version: pick(&[Version::V3_1_1, Version::V5]),
        identifiers: pick(&[
            IdentifierOrder::Next,
            IdentifierOrder::Lowest,
            IdentifierOrder::Random(number(0..=u64::MAX)),
        ]),
        keep_alive: pick(&[2, 4, 10]),
        patience: Duration::from_secs(pick(&[2, 10, 20])),
        will: chance(50).then(|| pick(&ANY_QOS)),
        hopping: chance(50).then(|| Hopping {
            stays: millis(pick(&[200..=2000, 500..=8000])),
            away: Duration::from_millis(pick(&[0, 0, 300, 2000, 15_000])),
            farewell: pick(&[
                Farewell::Disconnect,
                Farewell::DisconnectAndGo,
                Farewell::Close,
                Farewell::Vanish,
            ]),
        }),
        flaps: pick(&[0, 50]),
        ..Plan::IDLE
    };
    for _ in 0..number(1..=2) {
        cluster.add_client(Plan {
            subscription: Some(Subscription { qos: pick(&ANY_QOS[1..]), is_shared: false }),
            ..any()
        });
    }
    if chance(30) {
        let hopping = Some(Hopping {
            stays: millis(100..=2000),
            away: Duration::from_secs(3600),
            farewell: Farewell::Close,
        });
        cluster.add_client(Plan { subscription: Plan::SUBSCRIBER.subscription, hopping, ..any() });
    }
    if chance(15) && may_drop {
        let limited = cluster.add_client(Plan { subscription: Plan::SUBSCRIBER.subscription, ..any() });
        cluster.limit_queue(limited, pick(&[3, 30]), pick(&["drop-oldest", "drop-newest"]));
    }
    if has_link {
        let publishing =
            Publishing { burst: 3, audience: Audience::Link, ..Publishing::every(1000, QoS::ExactlyOnce) };
        cluster.add_client(Plan { publishing: Some(publishing), ..any() });
    }
    for _ in 0..pick(&[0, 0, 2]) {
        cluster.add_client(Plan {
            subscription: Some(Subscription { qos: QoS::ExactlyOnce, is_shared: true }),
            ..any()
        });
    }
    for publisher in 0..number(2..=3) {
        let is_gateway = publisher == 1 && chance(15);
        let (burst, interval) =
            if is_gateway { (60, 1000) } else { pick(&[(1, 300), (3, 1000), (12, 2500)]) };
        let largest = if publisher == 0 { largest } else { 0 };
        let publishing = Publishing {
            burst,
            largest,
            retained: pick(&[0, 25, 25]),
            ..Publishing::every(interval, pick(&ANY_QOS))
        };
        cluster.add_client(Plan { publishing: Some(publishing), ..any() });
    }
    for _ in 0..pick(&[0, 4]) {
        cluster.add_client(Plan { will: Some(QoS::ExactlyOnce), hopping: None, ..any() });
    }
}
