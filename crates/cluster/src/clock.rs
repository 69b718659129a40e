//! The log time of one group, and the time of day, as this node knows them.
//!
//! Log time is the main clock of the state machines: every log entry carries it, in milliseconds.
//! Visibility, delay, deduplication and retention are decided by it. It is time that has passed, and nothing
//! else: it advances with the leader's own clock, which counts the machine's sleep, and no wall clock moves
//! it. A follower remembers the last log time it heard, and when, so its estimate is at most the leader's. A
//! failover can therefore delay log time by the latency between nodes. A new leader starts from its own
//! estimate and those of its followers. Where they differ by more than
//! [`point::AGREED_US`], it takes the lower median, so that no single machine's clock moves log time ahead.
//! An estimate from an earlier term counts as no later than the best estimate from the latest term.
//!
//! After a stop of the whole cluster no node has heard a log time. It then goes on from what the replicas
//! noted in their volumes (see `node/log_time_notes.rs`), or from the last applied entry. `outage` decides
//! how much of the stop counts. Only the log time of a new group starts from the wall clocks.
//!
//! The time of day is log time plus an offset, which follows the median of the voters' wall clocks. Followers
//! hear it from the leader. It is written into messages and dates for people to read. Only delays over 900 s,
//! ticks and the age of histories depend on it. `day_offset` decides when it moves. After a step back, an
//! outage that is at least as long counts as its correction, so long delays may end that much later.

mod day_offset;
mod other;
mod outage;
mod point;

pub use day_offset::{DAY_TOLERANCE_MS, DayReading, TimeDoubt};
pub use outage::{LoggedTime, has_jumped};
pub use point::millis;

use std::cmp::min_by_key;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use hikyaku_queue::{Feature, LATEST_LOG_TIME};
use hikyaku_raft::{BelievedTime, DatedTime, FollowerClock, GroupClock};
use hikyaku_tasks::Mutex;
use smallvec::SmallVec;

use crate::ports::Clock;
use day_offset::{DayOffset, WallClocks};
use other::Other;
use outage::{Outage, SHORT_OUTAGE_MS_MAX, offset_of};
use point::{Point, micros};

/// How far a replica's estimate may be ahead of a log time that it hears, since clocks run at different
/// rates, in microseconds.
const AHEAD_US: u64 = 5_000;

/// Two clocks drift apart by at most a microsecond in so many.
const DRIFT_PERIOD_US: u64 = 1_000;

/// For how long late messages of one leader set an estimate back only by that drift. A congested link delays them for seconds,
/// often just before an election. If they stay late, this machine's clock may be the cause.
const LATE_GRACE: Duration = Duration::from_secs(10);

/// How long a new leader waits for the clocks of all voters, after a stop or a pause of the whole cluster.
pub const HEAR_VOTERS_LIMIT: Duration = Duration::from_secs(1);

/// How often it checks whether it has them.
pub const HEAR_VOTERS_INTERVAL: Duration = Duration::from_millis(20);

/// How long the clocks of a replica count after its last response. They may have changed since then.
const READING_LIFETIME: Duration = Duration::from_secs(600);

/// The same for a replica that is no voter. A learner responds more often than this.
const NON_VOTER_READING_LIFETIME: Duration = Duration::from_secs(5);

/// The log time and the time of day of one group. Shared by the leader's task, the router and the Raft
/// transport.
pub struct LogClock {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The latest log time that was heard, or led with.
    known: Option<Point>,
    /// The elapsed time since which the messages of that log time's leader have been behind the estimate, and their least
    /// lag in microseconds.
    late: Option<(Duration, u64)>,
    /// What the volume had noted at the start. Counts only while no log time was heard.
    noted: DatedTime,
    /// Whether an outage of any length is accepted at once.
    accepts_outages: bool,
    leading: bool,
    /// The elapsed time when a leader was last heard, or this node last led.
    leader_at: Option<Duration>,
    /// The last answers of other replicas, by node.
    others: BTreeMap<u64, Other>,
    /// The number of voters when this replica was last elected, or fewer if some have left since.
    voters: usize,
    day_offset: DayOffset,
    /// The offset of this machine's own wall clock, for dates on a follower that has heard none.
    own_offset_ms: Option<i64>,
}

impl LogClock {
    /// A clock that knows no log time yet.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            state: Mutex::default(),
        }
    }

    /// Accepts what the wall clocks show after an outage, without holding it.
    pub fn accept_outages(&self) {
        self.lock().accepts_outages = true;
    }

    /// Takes the volume's note. It counts until a log time is heard.
    pub fn remember(&self, noted: DatedTime) {
        let mut state = self.lock();
        if state.known.is_none() && noted.time_ms > state.noted.time_ms {
            state.noted = noted;
        }
    }

    /// How long the whole cluster was stopped according to the wall clocks, if that is longer than log time counts. Wall
    /// clocks that are ahead look the same. `None` once a log time is known, so ask before [`LogClock::lead`].
    pub fn long_outage(&self) -> Option<Duration> {
        let state = self.lock();
        if state.agreed(self.clock.elapsed()).is_some() {
            return None;
        }
        let noted_days_ms = state.others.values().map(|other| other.noted.day_ms);
        let stopped_at_ms = noted_days_ms.fold(state.noted.day_ms, u64::max);
        let outage_ms = self.median_wall_ms(&state).saturating_sub(stopped_at_ms);
        (stopped_at_ms > 0 && outage_ms > SHORT_OUTAGE_MS_MAX)
            .then_some(Duration::from_millis(outage_ms))
    }

    /// Begins to lead.
    pub fn lead(&self, logged: LoggedTime) {
        let now = self.clock.elapsed();
        let mut state = self.lock();
        let applied = logged.applied;
        // The volume's note may be missing or old.
        if applied.day_ms > 0 && applied.time_ms >= state.noted.time_ms.max(1) {
            state.noted = applied;
        }
        let outage = Outage {
            logged,
            wall_ms: self.median_wall_ms(&state),
            is_held: logged.level.supports(Feature::HeldOutages) && !state.accepts_outages,
        };
        let agreed_us = state.agreed(now);
        let notes = state
            .others
            .values()
            .map(|other| other.noted)
            .chain([state.noted]);
        let resumed = match agreed_us {
            Some(_) => None,
            None => outage.resumed_time(notes),
        };
        let new_group_ms = if applied.time_ms == 0 {
            outage.wall_ms
        } else {
            0
        };
        let resumed_ms = resumed.map_or(new_group_ms, |time| time.time_ms.min(LATEST_LOG_TIME));
        let time_us = agreed_us
            .unwrap_or(resumed_ms * 1_000)
            .max(applied.time_ms.saturating_mul(1_000));
        state.known = Some(Point {
            time_us,
            at: now,
            term: logged.term,
        });
        state.leading = true;
        // A replica that was restarted during a held step must go on holding it.
        if state.day_offset.confirmed_ms().is_none()
            && let Some(offset_ms) = state.others.values().find_map(Other::confirmed_offset_ms)
        {
            state.day_offset.confirm(offset_ms);
        }
        // No replica has a confirmed offset until an outage is accepted, so each new leader holds the outage too.
        if outage.is_held
            && state.day_offset.confirmed_ms().is_none()
            && let Some(offset_ms) = offset_of(resumed.unwrap_or(state.noted))
        {
            state.day_offset.hold_outage(offset_ms, logged.held.step_ms);
        }
    }

    /// Whether [`LogClock::lead`] has what it needs: a log time that was heard, or the answers of all
    /// `others` voters. Their number is kept, to tell a majority of the wall clocks.
    ///
    /// A late response, as after a pause of all machines, has to be replaced first. Its estimate may be from before the pause.
    pub fn is_ready_to_lead(&self, others: usize) -> bool {
        let mut state = self.lock();
        state.voters = others + 1;
        // A response from an earlier election may be that of a node that has died since.
        let is_current = |other: &&Other| state.leader_at.is_none_or(|at| other.at >= at);
        if state
            .others
            .values()
            .filter(is_current)
            .any(Other::has_late_estimate)
        {
            return false;
        }
        let mut answered = state.others.values();
        state.known.is_some()
            || state.others.len() >= others
            || answered.any(|other| other.estimate.is_some())
    }

    /// Forgets the clocks of the nodes that have left the group. `voters` returns the node of each voting replica.
    pub fn forget_former_members(&self, voters: impl FnOnce() -> BTreeMap<u64, u64>) {
        let now = self.clock.elapsed();
        let is_recent = |other: &Other| now.saturating_sub(other.at) < NON_VOTER_READING_LIFETIME;
        let is_complete = |state: &State| {
            state.others.values().all(is_recent) && state.others.len() + 1 >= state.voters
        };
        if self.leading_for().is_none() || is_complete(&self.lock()) {
            return;
        }
        // This waits for the state machine, so the clock must not be locked.
        let voters = voters();
        let mut state = self.lock();
        state.voters = state.voters.min(voters.len());
        state
            .others
            .retain(|node, other| is_recent(other) || voters.values().any(|voter| voter == node));
    }

    /// Leads no longer. What is known stays known.
    pub fn follow(&self) {
        let mut state = self.lock();
        if state.leading {
            state.leading = false;
            state.leader_at = Some(self.clock.elapsed());
            if let Some(offset_ms) = state.day_offset.confirmed_ms() {
                // A step is held anew in a later term.
                state.day_offset.confirm(offset_ms);
            }
            // A wrong clock may be corrected while this replica does not read it, and must not count in a later term.
            let (now, median_ms) = (self.clock.elapsed(), self.median_wall_ms(&state));
            state
                .others
                .retain(|_, other| other.wall_ms_at(now).abs_diff(median_ms) <= DAY_TOLERANCE_MS);
            // The wall clocks of the others go on. Their estimates of log time are for the next leader to
            // hear.
            for other in state.others.values_mut() {
                other.estimate = None;
            }
        }
    }

    /// Log time now, in milliseconds: exact on the leader, a lower bound on a follower, `None` when this
    /// replica has heard none since its start.
    pub fn now_ms(&self) -> Option<u64> {
        let now = self.clock.elapsed();
        let known = self.lock().known;
        known.map(|known| known.extended_to(now) / 1_000)
    }

    /// Log time now, if it comes from the leader of `term`. A replica that was just elected has only an earlier
    /// leader's time, which other nodes must not take for the time of the new term.
    pub fn time_of_term_ms(&self, term: u64) -> Option<u64> {
        let known = self.lock().known.filter(|known| known.term == term)?;
        Some(known.extended_to(self.clock.elapsed()) / 1_000)
    }

    /// The time of day minus log time, in milliseconds. It stays the same until the median of the wall clocks
    /// has moved away by more than [`DAY_TOLERANCE_MS`]. A follower has it from the leader.
    pub fn day_offset_ms(&self) -> i64 {
        let mut state = self.lock();
        if !state.leading
            && let Some(offset_ms) = state.day_offset.current_ms().or(state.own_offset_ms)
        {
            return offset_ms;
        }
        let now = self.clock.elapsed();
        match self.wall_clocks(&state, now) {
            Some(clocks) if state.leading => state.day_offset.follow(clocks, now),
            Some(clocks) => *state.own_offset_ms.insert(clocks.median_ms),
            None => 0,
        }
    }

    /// The offset together with what is uncertain about it.
    pub fn day_reading(&self) -> DayReading {
        let led = self.with_day_offset(|offset, clocks, _| offset.reading(clocks));
        led.flatten().unwrap_or_else(|| DayReading {
            offset_ms: self.day_offset_ms(),
            ..DayReading::default()
        })
    }

    /// Whether this process has seen the time of day follow a step of the wall clocks. It cannot have seen an outage.
    pub fn has_stepped(&self) -> bool {
        self.lock().day_offset.has_stepped()
    }

    /// Why the time of day may be wrong; `None` on a follower.
    pub fn doubt(&self) -> Option<TimeDoubt> {
        self.with_day_offset(|offset, clocks, now| offset.doubt(clocks, now))?
    }

    /// Ends the hold of a step or an outage, if this replica leads.
    pub fn accept_wall_clocks(&self) {
        self.with_day_offset(|offset, clocks, _| offset.accept(clocks));
    }

    /// Updates a leader's offset, and passes it on with the wall clocks and the elapsed time.
    fn with_day_offset<T>(
        &self,
        then: impl FnOnce(&mut DayOffset, WallClocks, Duration) -> T,
    ) -> Option<T> {
        let (mut state, now) = (self.lock(), self.clock.elapsed());
        let clocks = self.wall_clocks(&state, now).filter(|_| state.leading)?;
        state.day_offset.follow(clocks, now);
        Some(then(&mut state.day_offset, clocks, now))
    }

    /// The time of day at log time `time_ms`, in milliseconds since the epoch.
    pub fn time_of_day_ms(&self, time_ms: u64) -> u64 {
        time_ms.saturating_add_signed(self.day_offset_ms())
    }

    /// The latest time of day that both the median of the wall clocks and a new entry have reached, whichever way they
    /// use their tolerance; `None` on a follower.
    pub fn passed_time_of_day_ms(&self) -> Option<u64> {
        self.leading_for()?;
        Some(
            self.time_of_day_ms(self.now_ms()?)
                .saturating_sub(DAY_TOLERANCE_MS),
        )
    }

    /// How long this replica has been the leader; `None` on a follower.
    pub fn leading_for(&self) -> Option<Duration> {
        let state = self.lock();
        let since = state.known.filter(|_| state.leading)?.at;
        Some(self.clock.elapsed().saturating_sub(since))
    }

    /// How long ago a leader was heard: zero on the leader itself, `None` when none was. Other followers do
    /// not count.
    pub fn leader_age(&self) -> Option<Duration> {
        let state = self.lock();
        let age = |at| self.clock.elapsed().saturating_sub(at);
        if state.leading {
            Some(Duration::ZERO)
        } else {
            state.leader_at.map(age)
        }
    }

    fn median_wall_ms(&self, state: &State) -> u64 {
        let now = self.clock.elapsed();
        let others = state.others.values().map(|other| other.wall_ms_at(now));
        state.median(&self.sorted_with_own_wall(others), now)
    }

    fn sorted_with_own_wall(&self, others: impl Iterator<Item = u64>) -> SmallVec<u64, 8> {
        let walls = others.chain([self.clock.wall_ms()]);
        // Wall clocks that show more than an entry can carry must not stop the leader.
        let mut walls: SmallVec<u64, 8> =
            walls.map(|wall_ms| wall_ms.min(LATEST_LOG_TIME)).collect();
        walls.sort_unstable();
        walls
    }

    /// `None` without a log time.
    fn wall_clocks(&self, state: &State, now: Duration) -> Option<WallClocks> {
        let time_ms = (state.known?.extended_to(now) / 1_000).cast_signed();
        let offset = |wall_ms: u64| wall_ms.cast_signed() - time_ms;
        let others = state.others.values();
        let walls = self.sorted_with_own_wall(others.clone().map(|other| other.wall_ms_at(now)));
        let median_ms = offset(state.median(&walls, now));
        let unseen_ms = if others.clone().any(Other::may_be_behind) {
            let latest_walls = others.map(|other| other.latest_wall_ms_at(now));
            let latest_walls = self.sorted_with_own_wall(latest_walls);
            offset(state.median(&latest_walls, now)).abs_diff(median_ms)
        } else {
            0
        };
        let majority = (state.voters.max(walls.len()) / 2 + 1).min(walls.len());
        Some(WallClocks {
            median_ms,
            unseen_ms,
            earliest_ms: offset(walls[walls.len() - majority]),
            latest_ms: offset(walls[majority - 1]),
        })
    }

    /// Log time with the time of day, as far as they are known.
    pub fn dated_time(&self) -> DatedTime {
        let Some(time_ms) = self.now_ms() else {
            return DatedTime::default();
        };
        let day_ms = self.time_of_day_ms(time_ms);
        DatedTime { time_ms, day_ms }
    }

    /// What the volume should note. A follower without a confirmed time of day keeps its last note.
    pub fn time_to_note(&self) -> DatedTime {
        if self.leading_for().is_some() {
            return self.dated_time();
        }
        let state = self.lock();
        state
            .confirmed_time(self.clock.elapsed())
            .unwrap_or(state.noted)
    }

    fn hear(&self, state: &mut State, term: u64, time_ms: u64) {
        let now = self.clock.elapsed();
        let heard_us = time_ms.saturating_mul(1_000);
        let estimate_us = state.known.map_or(0, |known| known.extended_to(now));
        let mut lag_us = estimate_us.saturating_sub(heard_us.saturating_add(AHEAD_US));
        let earlier = state.late.take();
        // The first message of a term counts in full, even if it may be late. Its sender may have started behind this
        // estimate, and the sender's timers would end early under a later leader that kept the estimate.
        if state.known.is_some_and(|known| known.term == term) && lag_us > 0 {
            let (since, least_us) = earlier.unwrap_or((now, lag_us));
            let heard_at = state.known.map_or(now, |known| known.at);
            let drift_us = micros(now.saturating_sub(heard_at)).div_ceil(DRIFT_PERIOD_US);
            let unexplained_us = lag_us.min(least_us).saturating_sub(drift_us);
            lag_us = drift_us;
            if now < since + LATE_GRACE {
                state.late = Some((since, unexplained_us));
            } else {
                lag_us += unexplained_us;
            }
        }
        let time_us = heard_us.max(estimate_us.saturating_sub(lag_us));
        state.known = Some(Point {
            time_us,
            at: now,
            term,
        });
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    /// The median of sorted wall clocks. Of two in the middle, it is the one nearer to the group's previous time of day,
    /// and so the earlier one in a new group.
    fn median(&self, walls: &[u64], now: Duration) -> u64 {
        let (lower, upper) = (walls[(walls.len() - 1) / 2], walls[walls.len() / 2]);
        // Either of two clocks may be the wrong one, so the group's time of day breaks the tie.
        let day_ms = self.previous_day_ms(now);
        min_by_key(lower, upper, |wall_ms| wall_ms.abs_diff(day_ms))
    }

    /// The time of day that follows from log time and the current offset, or else the noted one. Without a log time it
    /// is that of the note, which may be old or 0.
    fn previous_day_ms(&self, now: Duration) -> u64 {
        let Some(known) = self.known else {
            return self.noted.day_ms;
        };
        let noted_offset_ms = self.noted.day_ms.cast_signed() - self.noted.time_ms.cast_signed();
        let offset_ms = self.day_offset.current_ms().unwrap_or(noted_offset_ms);
        (known.extended_to(now) / 1_000).saturating_add_signed(offset_ms)
    }

    /// The log time with which a new leader continues, in microseconds; `None` when none was heard.
    fn agreed(&self, now: Duration) -> Option<u64> {
        let others = self.others.values().filter_map(|other| other.estimate);
        let estimates: Vec<Point> = others.chain(self.known).collect();
        point::agreed_us(&estimates, now)
    }

    /// `None` without a log time or a confirmed offset.
    fn confirmed_time(&self, now: Duration) -> Option<DatedTime> {
        let time_ms = self.known?.extended_to(now) / 1_000;
        let day_ms = time_ms.saturating_add_signed(self.day_offset.confirmed_ms()?);
        Some(DatedTime { time_ms, day_ms })
    }
}

impl GroupClock for LogClock {
    fn leader_time(&self) -> DatedTime {
        if !self.lock().leading {
            return DatedTime::default();
        }
        let time_ms = self.dated_time().time_ms;
        // Followers take what they hear as confirmed.
        let offset_ms = self.lock().day_offset.confirmed_ms();
        let day_ms = offset_ms.map_or(0, |offset_ms| time_ms.saturating_add_signed(offset_ms));
        DatedTime { time_ms, day_ms }
    }

    fn heard_leader(&self, term: u64, time: DatedTime) {
        let mut state = self.lock();
        // A log time that no entry can carry comes from no leader.
        if !state.leading && time.time_ms <= LATEST_LOG_TIME {
            self.hear(&mut state, term, time.time_ms);
            state.leader_at = Some(self.clock.elapsed());
            if let Some(offset_ms) = offset_of(time) {
                state.day_offset.confirm(offset_ms);
            }
        }
    }

    fn believed_time(&self) -> BelievedTime {
        let now = self.clock.elapsed();
        let known = self.lock().known;
        known.map_or_default(|known| BelievedTime {
            time_ms: known.extended_to(now) / 1_000,
            term: known.term,
        })
    }

    fn noted_time(&self) -> DatedTime {
        let state = self.lock();
        if state.known.is_none() {
            return state.noted;
        }
        // A leader would take a note that is close to the estimate as confirmed.
        state
            .confirmed_time(self.clock.elapsed())
            .unwrap_or_default()
    }

    fn elapsed(&self) -> Duration {
        self.clock.elapsed()
    }

    fn heard_follower(&self, node: u64, clock: FollowerClock) {
        let at = self.clock.elapsed();
        let mut state = self.lock();
        let log_time = state.known.filter(|_| state.leading);
        let others = &mut state.others;
        // Readings outlast a pause of this machine until a request from after the pause has a response.
        let asked_at = at.saturating_sub(clock.round_trip);
        others.retain(|_, other| asked_at.saturating_sub(other.at) < READING_LIFETIME);
        let other = Other::heard(clock, at, log_time, others.get(&node));
        others.insert(node, other);
    }
}

#[cfg(test)]
mod tests;
