//! Reports issuers whose tokens all have unknown keys at this process: their keys come from the wrong place.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hikyaku_metadata::IssuerRecord;
use hikyaku_tasks::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::fetcher::{REFRESH_INTERVAL, settings_version};
use crate::health::ConditionKind;
use crate::metadata::cluster_view::ClusterView;

/// The rejections in a row that raise the condition, once a fetch has had time to bring a rotated key.
const REJECTIONS_MIN: u32 = 3;

/// The pause after which rejections are forgotten. A pod that keeps failing restarts every five minutes.
const STREAK_LIFETIME: Duration = Duration::from_secs(600);

/// How soon the condition ends after its issuer has changed.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub struct UnknownKeys {
    view: Arc<ClusterView>,
    /// By the issuer's name.
    streaks: Mutex<BTreeMap<String, Streak>>,
    started: Notify,
}

/// The rejections since an issuer's last valid token.
struct Streak {
    issuer: Arc<IssuerRecord>,
    rejections: u32,
    first: Instant,
    last: Instant,
}

impl UnknownKeys {
    pub fn new(view: Arc<ClusterView>) -> Self {
        Self {
            view,
            streaks: Mutex::default(),
            started: Notify::new(),
        }
    }

    pub fn record(&self, issuer: &Arc<IssuerRecord>, is_known: bool) {
        let now = Instant::now();
        self.update(|streaks| {
            if is_known {
                streaks.remove(&issuer.name);
                return;
            }
            let new = || Streak {
                issuer: Arc::clone(issuer),
                rejections: 0,
                first: now,
                last: now,
            };
            let streak = streaks.entry(issuer.name.clone()).or_insert_with(new);
            (streak.rejections, streak.last) = (streak.rejections.saturating_add(1), now);
            self.started.notify_one();
        });
    }

    /// Forgets old rejections, and those before a change of their issuer. Without any it has no timer.
    pub async fn expire(&self) {
        let is_current = |name: &String, streak: &mut Streak| {
            let is_unchanged = |current: Arc<IssuerRecord>| {
                settings_version(&current) == settings_version(&streak.issuer)
            };
            streak.last.elapsed() < STREAK_LIFETIME
                && self.view.catalogue.issuer(name).is_some_and(is_unchanged)
        };
        loop {
            self.started.notified().await;
            loop {
                sleep(CHECK_INTERVAL).await;
                if self.update(|streaks| streaks.retain(is_current)) == 0 {
                    break;
                }
            }
        }
    }

    /// Changes the streaks, and the condition with them. Returns how many there are.
    fn update(&self, change: impl FnOnce(&mut BTreeMap<String, Streak>)) -> usize {
        let mut streaks = self.streaks.lock();
        change(&mut streaks);
        let lasting = streaks.iter().filter(|(_, streak)| {
            streak.rejections >= REJECTIONS_MIN && streak.last - streak.first > REFRESH_INTERVAL
        });
        let names: Vec<&str> = lasting.map(|(name, _)| name.as_str()).collect();
        let (conditions, kind) = (&self.view.conditions, ConditionKind::IssuerKeysUnknown);
        match names.is_empty() {
            true => conditions.clear(kind),
            false => conditions.raise(
                kind,
                format!(
                    "all recent tokens of {} have unknown keys",
                    names.join(", ")
                ),
            ),
        }
        streaks.len()
    }
}
