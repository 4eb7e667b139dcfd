//! The run of one seed. It draws its own settings, clients and kinds of faults, since a run with everything would hide what needs calm.

use std::time::Duration;

use quartet_client::IdentifierOrder;
use quartet_packet::{QoS, Version};

use crate::checks::WITHIN;
use crate::client::{Farewell, Hopping, Plan, Publishing, Subscription};
use crate::cluster::Cluster;
use crate::faults::{Fault, KINDS, Kind};
use crate::operator::{Change, chores};
use crate::world::machine::Machine;
use crate::world::random::{chance, millis, number, pick};

/// Configuration that a seed may draw, with its chance in percent. Small sizes let a short run reach checkpoints, snapshots and backlogs.
const KEYS: &[(u64, &str)] = &[
    (50, "storage.checkpoint_after = '64KiB'\nstorage.log_kept = '16KiB'"),
    (30, "storage.message_memory = '16KiB'"),
    (40, "settings.queued_in_memory = 8"),
    (20, "settings.maximum_inflight = 3"),
    (20, "settings.work_per_entry = 2"),
    (15, "settings.events = true"),
    (10, "settings.queue_qos0_messages = true"),
    (15, "cluster.commit_interval = '20ms'"),
];

const ANY_QOS: [QoS; 4] = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce, QoS::ExactlyOnce];

struct Scenario {
    cluster: Cluster,
    kinds: Vec<Kind>,
}

pub(crate) fn run() {
    let has_defaults = chance(25);
    let keys = Vec::from_iter(
        KEYS.iter().filter(|(percent, _)| !has_defaults && chance(*percent)).map(|(_, line)| *line),
    );
    let (seeds, joining) = pick(&[(3, 0), (3, 0), (3, 0), (3, 0), (3, 0), (5, 0), (1, 2)]);
    tracing::info!("{seeds} seeds and {joining} more nodes, with {keys:?}");
    let kinds = (0..number(1..=5)).map(|_| pick(KINDS)).collect();
    let mut scenario = Scenario { cluster: Cluster::forming(seeds, &keys.join("\n")), kinds };
    scenario.form(joining);
    draw_clients(&mut scenario.cluster);
    if chance(30) {
        scenario.cluster.spawn(chores::run(scenario.cluster.voters.clone()));
    }
    scenario.cluster.run_for(millis(500..=3000));
    for _ in 0..number(1..=3) {
        match number(1..=12) {
            1 => scenario.restart_in_turn(),
            2 => scenario.change_members(),
            3 => scenario.lose_disk(),
            4 => scenario.set_disk_back(),
            _ => scenario.suffer(),
        }
        scenario.cluster.run_for(millis(0..=4000));
    }
    scenario.cluster.judge();
}

fn draw_clients(cluster: &mut Cluster) {
    let (voters, largest) = (cluster.voters.clone(), pick(&[0, 0, 3000, 3000, 40_000, 600_000]));
    let any = || Plan {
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
            stays: millis(500..=8000),
            away: Duration::from_millis(pick(&[0, 0, 300, 2000, 15_000])),
            farewell: pick(&[Farewell::Disconnect, Farewell::Close, Farewell::Vanish]),
        }),
        ..Plan::IDLE
    };
    for _ in 0..number(1..=2) {
        cluster.add_client(Plan {
            subscription: Some(Subscription { qos: pick(&ANY_QOS[1..]), is_shared: false }),
            ..any()
        });
    }
    for _ in 0..pick(&[0, 0, 2]) {
        cluster.add_client(Plan {
            subscription: Some(Subscription { qos: QoS::ExactlyOnce, is_shared: true }),
            ..any()
        });
    }
    for publisher in 0..number(1..=3) {
        let (burst, interval) = pick(&[(1, 300), (3, 1000), (12, 2500)]);
        let largest = if publisher == 0 { largest } else { 0 };
        let publishing = Publishing {
            burst,
            largest,
            retained: pick(&[0, 25]),
            ..Publishing::every(interval, pick(&ANY_QOS))
        };
        cluster.add_client(Plan { publishing: Some(publishing), ..any() });
    }
    for _ in 0..pick(&[0, 4]) {
        cluster.add_client(Plan { will: Some(QoS::ExactlyOnce), hopping: None, ..any() });
    }
}

impl Scenario {
    fn form(&mut self, joining: u8) {
        if chance(15) {
            self.cluster.run_for(millis(2000..=3500));
            self.inject();
            self.cluster.run_for(millis(0..=3000));
            self.cluster.heal();
        }
        self.cluster.until_all_serve();
        for _ in 0..joining {
            self.cluster.complete(Change::Add(self.new_machine()));
        }
    }

    fn new_machine(&self) -> Machine {
        Machine(self.cluster.nodes.len() as u8 + 1)
    }

    fn victim(&self) -> Machine {
        let any = pick(&self.cluster.next_voters);
        if chance(30) { self.cluster.leader().unwrap_or(any) } else { any }
    }

    fn inject(&mut self) {
        let fault = pick(&self.kinds)(self.victim(), &self.cluster.next_voters);
        self.cluster.inject(fault);
    }

    /// Some faults in a row. They often stay for long enough that the cluster must cope with them.
    fn suffer(&mut self) {
        for _ in 0..pick(&[1, 1, 2, 2, 3]) {
            self.inject();
            self.cluster.run_for(millis(pick(&[0..=20, 0..=1000, 0..=6000])));
        }
        if chance(60) {
            self.cluster.run_for(WITHIN / 4);
            self.cluster.until_promises_are_kept();
        }
        self.cluster.heal();
    }

    fn restart_in_turn(&mut self) {
        for node in self.cluster.voters.clone() {
            self.cluster.inject(Fault::Stop(node));
            self.cluster.heal();
            self.cluster.until("a restarted node gets ready", |cluster| cluster.nodes[&node].is_ready());
        }
    }

    /// Makes a change, which faults may interrupt.
    fn make(&mut self, change: Change) {
        if chance(60) {
            self.cluster.begin(change);
            self.cluster.run_for(millis(pick(&[0..=30, 0..=1000])));
            self.suffer();
        }
        self.cluster.complete(change);
    }

    fn change_members(&mut self) {
        self.cluster.until_all_serve();
        if self.cluster.voters.len() == 3 {
            self.make(Change::Add(self.new_machine()));
        }
        if chance(70) {
            self.make(Change::Remove(self.victim()));
        }
    }

    fn lose_disk(&mut self) {
        self.cluster.until_all_serve();
        self.replace(self.victim());
    }

    fn replace(&mut self, node: Machine) {
        tracing::info!("fault: {node} starts on an empty disk");
        self.cluster.node(node).wipe();
        self.cluster.node(node).start();
        self.cluster.run_for(millis(100..=5000));
        // The only seed rightly founds a cluster if a fault keeps the members from calling it (docs/members.md).
        if self.cluster.seeds == [node] {
            self.cluster.complete(Change::Replace(node))
        } else {
            self.make(Change::Replace(node))
        }
    }

    /// The copy meets a node that knows better before further faults come. Otherwise nobody can know (docs/members.md).
    fn set_disk_back(&mut self) {
        self.cluster.until_all_serve();
        let (node, behind) = (self.victim(), pick(&self.cluster.voters));
        self.cluster.node(node).take_snapshot();
        self.cluster.inject(Fault::Kill(behind));
        self.cluster.run_for(millis(1000..=6000));
        tracing::info!("fault: {node} starts on an old copy of its disk");
        self.cluster.node(node).set_back();
        self.cluster.node(node).start();
        self.cluster.run_for(millis(2000..=3000));
        self.inject();
        [node, behind].into_iter().for_each(|node| self.cluster.node(node).start());
        self.suffer();
        self.cluster.until("a set-back node stops or serves", |cluster| {
            !cluster.nodes[&node].runs() || cluster.nodes[&node].is_ready()
        });
        self.cluster.run_for(WITHIN / 2);
        self.replace(node);
    }
}
