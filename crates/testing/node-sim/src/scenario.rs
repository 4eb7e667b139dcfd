//! The run of one seed. It draws its own settings, clients and kinds of faults, since a run with everything would hide what needs calm.

mod disasters;
mod disks;
mod machines;
mod slowness;
mod steps;
mod workload;

use std::time::Duration;

use quartet_admin::membership::Upgrade;
use quartet_broker::NEWEST_CLUSTER_VERSION;

use crate::cluster::Cluster;
use crate::faults::{Fault, KINDS, Kind, lines};
use crate::history;
use crate::node::addresses::use_host_names;
use crate::operator::{Change, careless, chores, limits, upgrade};
use crate::world::machine::Machine;
use crate::world::network::{self, Line};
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

struct Scenario {
    cluster: Cluster,
    kinds: Vec<Kind>,
}

pub(crate) fn run() {
    let has_defaults = chance(25);
    let mut keys = Vec::from_iter(
        KEYS.iter().filter(|(percent, _)| !has_defaults && chance(*percent)).map(|(_, line)| *line),
    );
    let (seeds, joining) = pick(&[(3, 0), (3, 0), (3, 0), (3, 0), (3, 0), (5, 0), (1, 2)]);
    let has_standby = seeds == 3 && chance(15);
    let has_host_names = chance(40);
    let is_upgraded = chance(25);
    let is_careless = !is_upgraded && chance(30);
    if is_careless && chance(30) {
        keys.push("settings.strict = true");
    }
    let has_limits = chance(45);
    if has_limits && is_upgraded {
        keys.push("settings.when_queue_full = 'keep'");
        history::with(|history| history.may_drop_wills = true);
    }
    // A simulated machine has one core, so this stands for the defaults of a larger one.
    if chance(50) {
        keys.push("node.peer_threads = 1");
    }
    if has_host_names {
        use_host_names();
    }
    tracing::info!(
        has_standby,
        has_host_names,
        is_upgraded,
        has_limits,
        "{seeds} seeds and {joining} more nodes, with {keys:?}"
    );
    let kinds = (0..number(2..=5)).map(|_| pick(KINDS)).collect();
    let first_version = NEWEST_CLUSTER_VERSION - u16::from(is_upgraded);
    let mut scenario =
        Scenario { cluster: Cluster::forming_at(first_version, seeds, has_standby, &keys.join("\n")), kinds };
    scenario.form(joining);
    workload::draw(&mut scenario.cluster, !is_careless && !has_limits);
    if chance(30) {
        scenario.cluster.spawn(chores::run(scenario.cluster.voters.clone()));
    }
    if is_careless {
        scenario.cluster.spawn(careless::run(scenario.cluster.voters.clone()));
    }
    if has_limits {
        scenario.cluster.spawn(limits::run(scenario.cluster.voters.clone()));
    }
    if is_upgraded {
        scenario.cluster.spawn(upgrade::run());
    }
    scenario.cluster.run_for(millis(500..=3000));
    for _ in 0..number(1..=3) {
        match number(1..=34) {
            1 => scenario.restart_in_turn(),
            2 | 3 => scenario.change_members(),
            4 | 5 => scenario.lose_disk(),
            6 | 7 => scenario.set_disk_back(),
            8 => scenario.damage_backlog(),
            9 => scenario.diverge(),
            10 if scenario.has_only_its_seeds() => scenario.restore(),
            11 if scenario.has_only_its_seeds() => scenario.recover(),
            12..=16 if has_standby => scenario.switch_over(),
            17..=21 if has_standby => scenario.lose_main_site(),
            24 if !has_standby && scenario.cluster.long_lines.is_empty() => scenario.slow_down_the_leader(),
            25 | 26 => scenario.boot_clones(),
            27 => scenario.swap_disks(),
            28 | 29 => scenario.move_nodes(),
            30..=32 => scenario.take_a_voter_beside_a_fault(),
            33 => scenario.send_large_message(),
            34 if has_host_names => scenario.restart_with_slow_names(),
            _ => scenario.suffer(),
        }
        scenario.cluster.run_for(millis(0..=4000));
    }
    if is_upgraded {
        scenario.cluster.until_all_serve();
        scenario.cluster.ask(|| Upgrade { force: false });
    }
    scenario.cluster.judge();
}

impl Scenario {
    fn form(&mut self, joining: u8) {
        // Most races between nodes need one way to be slower than another.
        if chance(60) {
            for pair in lines(&self.cluster.seeds, &self.cluster.seeds) {
                self.cluster.long_lines.insert(pair, Line::delayed(pick(&[1, 1, 10, 45])));
                self.cluster.mend_line(pair.0, pair.1);
            }
        }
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

    fn draw_fault(&self) -> Fault {
        let all = self.cluster.members();
        pick(&self.kinds)(if chance(50) { pick(&all) } else { self.victim() }, &all)
    }

    fn inject(&mut self) {
        self.cluster.inject(self.draw_fault());
    }

    /// Some faults in a row. They often stay for long enough that the cluster must cope with them.
    fn suffer(&mut self) {
        self.suffer_sparing(&[]);
    }

    /// The same, but the processes of the `spared` nodes live on.
    fn suffer_sparing(&mut self, spared: &[Machine]) {
        for _ in 0..pick(&[1, 1, 2, 2, 3]) {
            let fault = self.draw_fault();
            if !fault.ends().iter().any(|node| spared.contains(node)) {
                self.cluster.inject(fault);
            }
            self.cluster.run_for(millis(pick(&[0..=20, 0..=1000, 0..=6000])));
        }
        if chance(60) {
            // Shorter and longer than `node_down_after`.
            self.cluster.run_for(Duration::from_secs(pick(&[5, 12])));
            self.cluster.until_promises_are_kept();
        }
        if chance(50) {
            self.mend_lines_in_turn();
        }
        self.cluster.heal();
    }

    fn mend_lines_in_turn(&mut self) {
        let all = self.cluster.members();
        let mut cut = Vec::from_iter(
            lines(&all, &all).into_iter().filter(|(from, to)| network::line(*from, *to) == Line::CUT),
        );
        while !cut.is_empty() {
            let (from, to) = cut.swap_remove(number(1..=cut.len() as u64) as usize - 1);
            self.cluster.mend_line(from, to);
            self.cluster.run_for(millis(0..=1000));
        }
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
}
