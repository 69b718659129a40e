// Asks again and again, while the page is visible and not paused.

/** An answer that took long is asked for less often: at most this share of the time is spent on it. */
const BUSY_SHARE = 0.2;

let isPaused = false;

/** The polls that run, each with the error of its last request. */
/** @type {Map<() => void, Error | null>} */
const polls = new Map();

/** @type {(error: Error | null) => void} */
let showError = () => {};

const mayAsk = () => !isPaused && document.visibilityState === "visible";

const wake = () => {
  if (mayAsk()) for (const ask of polls.keys()) ask();
};

document.addEventListener("visibilitychange", wake);

/**
 * Sets who shows that requests fail; `null` when all succeed again.
 *
 * @param {(error: Error | null) => void} show
 */
export function onPollingError(show) {
  showError = show;
}

/**
 * Stops or continues all polls.
 *
 * @param {boolean} paused
 */
export function pause(paused) {
  isPaused = paused;
  wake();
}

/**
 * @typedef {object} Poll
 * @property {() => void} now asks at once
 * @property {() => void} stop
 */

/**
 * Calls `ask` now, and again after each pause.
 *
 * @param {(signal: AbortSignal) => Promise<void>} ask
 * @param {number | (() => number)} pauseMs
 * @returns {Poll}
 */
export function poll(ask, pauseMs) {
  const controller = new AbortController();
  const { signal } = controller;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  let isAsking = false;

  const report = (/** @type {Error | null} */ error) => {
    if (polls.get(now) === error) return;
    polls.set(now, error);
    showError([...polls.values()].find((it) => it !== null) ?? null);
  };

  const now = async () => {
    clearTimeout(timer);
    if (isAsking || signal.aborted) return;
    isAsking = true;
    const began = performance.now();
    const error = await ask(signal).then(
      () => null,
      (reason) => (reason instanceof Error ? reason : new Error(String(reason))),
    );
    isAsking = false;
    if (signal.aborted) return;
    report(error);
    const took = performance.now() - began;
    const leastMs = typeof pauseMs === "number" ? pauseMs : pauseMs();
    timer = setTimeout(() => mayAsk() && now(), Math.max(leastMs, took / BUSY_SHARE));
  };

  polls.set(now, null);
  now();
  const stop = () => {
    report(null);
    polls.delete(now);
    clearTimeout(timer);
    controller.abort();
  };
  return { now, stop };
}
