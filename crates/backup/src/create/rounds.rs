//! Counts the rounds in which a backup reads the FIFO queues again to find forwarded messages.

/// The rounds that read the queues again, counted from the last restart. A message is missed only if it is forwarded again during every round.
const ROUNDS: usize = 2;

/// The same if messages can be forwarded several times without an operator: out, back and out again, or along a chain of queues.
const ROUNDS_FOR_REPEATED_MOVES: usize = 4;

/// The most times that the count of the rounds starts again. A stalled message that arrives after that is saved twice.
const RESTARTS_MAX: usize = 4;

#[derive(Default)]
pub(super) struct Rounds {
    since_restart: usize,
    restarts: usize,
    has_repeated_moves: bool,
}

impl Rounds {
    pub fn can_restart(&self) -> bool {
        self.restarts < RESTARTS_MAX
    }

    /// Ends a round in which a stalled message has arrived.
    pub fn restart(&mut self) {
        self.since_restart = 0;
        self.restarts += 1;
    }

    /// Ends any other round.
    pub fn advance(&mut self) {
        self.since_restart += 1;
    }

    /// Raises the number of rounds for the rest of the pass, because a message that has moved may still be missing.
    pub fn expect_repeated_moves(&mut self) {
        self.has_repeated_moves = true;
    }

    pub fn is_complete(&self) -> bool {
        let needed = match self.has_repeated_moves {
            true => ROUNDS_FOR_REPEATED_MOVES,
            false => ROUNDS,
        };
        self.since_restart >= needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_remaining(mut rounds: Rounds) -> usize {
        let mut remaining = 0;
        while !rounds.is_complete() {
            rounds.advance();
            remaining += 1;
        }
        remaining
    }

    #[test]
    fn a_restart_discards_the_earlier_rounds() {
        let mut rounds = Rounds::default();
        rounds.advance();

        rounds.restart();

        assert_eq!(count_remaining(rounds), ROUNDS);
    }

    #[test]
    fn repeated_moves_need_more_rounds_also_after_a_restart() {
        let mut rounds = Rounds::default();
        rounds.expect_repeated_moves();

        rounds.restart();

        assert_eq!(count_remaining(rounds), ROUNDS_FOR_REPEATED_MOVES);
    }

    #[test]
    fn the_number_of_restarts_is_limited() {
        let mut rounds = Rounds::default();
        for _ in 0..RESTARTS_MAX {
            assert!(rounds.can_restart());
            rounds.restart();
        }

        assert!(!rounds.can_restart());
    }
}
