//! Faults that hit a whole site: it is killed or cut off, or the standby site is promoted. A lost site always comes back afterwards.

use std::time::Duration;

use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};

use super::{Draw, FaultContext, Nemesis, partition};
use crate::brokers::{BrokerAction, Brokers};
use crate::cluster::LocalCluster;
use crate::error::Error;
use crate::history::{History, PROMOTION};

/// How long the main site runs cut off from its standby before it is killed. The standby misses the messages acknowledged in this time.
const ALONE: Duration = Duration::from_millis(700);

/// The wait between killing the main site and promoting the standby, so that the standby notices that it has no leader.
const NOTICED: Duration = Duration::from_secs(1);

pub(super) const ROOMS: [Draw; 5] = [
    |_, rng| fault(SiteEvent::Dies("room-a"), rng),
    |_, rng| fault(SiteEvent::Dies("room-b"), rng),
    |_, rng| fault(SiteEvent::IsCutOff("room-a"), rng),
    |_, rng| fault(SiteEvent::IsCutOff("room-b"), rng),
    |_, rng| fault(SiteEvent::Dies("witness"), rng),
];

pub(super) const STANDBY: [Draw; 3] = [
    |_, rng| fault(SiteEvent::IsCutOff("west"), rng),
    |_, rng| fault(SiteEvent::SwitchOver, rng),
    |_, rng| fault(SiteEvent::Promotion, rng),
];

#[derive(Clone, Copy)]
enum SiteEvent {
    Dies(&'static str),
    IsCutOff(&'static str),
    SwitchOver,
    Promotion,
}

struct SiteFault {
    event: SiteEvent,
    lasts: Duration,
    killed: Vec<usize>,
}

fn fault(event: SiteEvent, rng: &mut StdRng) -> Box<dyn Nemesis> {
    Box::new(SiteFault { event, lasts: partition::length(rng), killed: Vec::new() })
}

impl SiteFault {
    async fn kill(&mut self, local: &LocalCluster, site: &str) -> Result<(), Error> {
        for node in local.nodes_of(site) {
            self.killed.push(node);
            local.kill(node).await?;
        }
        Ok(())
    }
}

impl Nemesis for SiteFault {
    fn kind(&self) -> &'static str {
        match self.event {
            SiteEvent::Dies(_) => "kill",
            SiteEvent::IsCutOff(_) => "partition",
            SiteEvent::SwitchOver => "switch-over",
            SiteEvent::Promotion => PROMOTION,
        }
    }

    fn said(&self) -> String {
        let seconds = self.lasts.as_secs_f64();
        match self.event {
            SiteEvent::Dies(site) => format!("site {site} killed (-9), started again after {seconds:.1} s"),
            SiteEvent::IsCutOff(site) => format!("site {site} cut off for {seconds:.1} s"),
            SiteEvent::SwitchOver => "the sites change places".to_owned(),
            SiteEvent::Promotion => format!(
                "main site cut off and killed, standby promoted; the old site returns after {seconds:.1} s"
            ),
        }
    }

    fn inflict<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            let Some(local) = context.brokers.local() else { return Ok(()) };
            local.command(0, &["cluster", "wait"]).await?;
            match self.event {
                SiteEvent::Dies(site) => self.kill(local, site).await?,
                SiteEvent::IsCutOff(site) => local.connect_sites(Some(site)),
                SiteEvent::SwitchOver => local.promote(&[]).await?,
                SiteEvent::Promotion => {
                    local.connect_sites(Some(local.main_site()));
                    sleep(ALONE).await;
                    self.kill(local, local.main_site()).await?;
                    sleep(NOTICED).await;
                    if let Err(error) = local.promote(&["--accept-loss"]).await {
                        self.killed.clear();
                        return Err(error);
                    }
                }
            }
            Ok(())
        })
    }

    fn lasts(&self) -> Duration {
        self.lasts
    }

    fn undo<'a>(&'a mut self, context: &'a FaultContext) -> BrokerAction<'a> {
        Box::pin(async move {
            let Some(local) = context.brokers.local() else { return Ok(()) };
            local.connect_sites(None);
            for &node in &self.killed {
                context.brokers.start(node).await?;
            }
            if matches!(self.event, SiteEvent::Promotion) {
                for &node in &self.killed {
                    local.rejoin_fenced(node).await?;
                }
                timeout(context.recovery, delivered_so_far(context)).await.ok();
            }
            Ok(())
        })
    }
}

/// Waits until each subscriber has received a message that was sent after this call. By then it also has the messages republished from the
/// lost site.
async fn delivered_so_far(context: &FaultContext) {
    let now = context.run.now();
    let has_newer = |history: &History| {
        history.subscribers.iter().all(|subscriber| {
            subscriber
                .arrivals
                .last()
                .and_then(|last| history.sent(last.message))
                .is_some_and(|sent| sent.at > now)
        })
    };
    while !has_newer(&context.run.history.lock()) {
        sleep(super::RETRY_WAIT).await;
    }
}
