// Keeps an answer of the API up to date, and collects the failures of all polls for the frame.
// Invariants: a poll waits for its answer before it asks again, a hidden tab asks nothing, an answer
// to an outdated question is dropped, and a failure keeps the last answer and is shown.

import { useActions } from "./actions.js";
import { useLayoutEffect, useState } from "./libraries.js";

const INTERVAL_MS = 2000;

/**
 * @template T
 * @typedef {object} Polled
 * @property {T} [data] The last answer. It stays while later requests run or fail.
 * @property {number} [atMs] When that answer arrived.
 * @property {import("./api.js").ApiError} [error] Why the last request failed.
 */

const failures = new Set();
let onFailures = () => {};

/** @returns {Polled<unknown>[]} The polls on the screen whose last request failed. For one caller. */
export function useFailures() {
  const [, setChange] = useState(null);
  onFailures = () => setChange({});
  return [...failures];
}

/**
 * @template T
 * @param {(outdated: AbortSignal) => Promise<T>} load
 * @param {unknown[]} [inputs] A change of one of these starts a request at once, as does an action.
 * @param {{until?: (data: T) => boolean, intervalMs?: number}} [options] After an answer for which
 *   `until` is true, only such a change repeats the request.
 * @returns {Polled<T>}
 */
export function usePoll(load, inputs = [], { until, intervalMs = INTERVAL_MS } = {}) {
  const { doneCount } = useActions();
  const [polled, setPolled] = useState({});
  useLayoutEffect(() => {
    const question = new AbortController();
    const { signal } = question;
    async function poll() {
      while (!signal.aborted) {
        try {
          const data = await load(signal);
          if (!signal.aborted) setPolled({ data, atMs: Date.now() });
          if (until?.(data)) return;
        } catch (error) {
          if (!signal.aborted) setPolled((last) => ({ ...last, error }));
          if (error.status === 401) return;
        }
        await new Promise((resume) => setTimeout(resume, intervalMs));
        await new Promise(requestAnimationFrame); // A hidden tab gets no frames.
      }
    }
    poll();
    return () => question.abort();
  }, [...inputs, doneCount]);
  useLayoutEffect(() => {
    if (!polled.error) return;
    failures.add(polled);
    onFailures();
    return () => {
      failures.delete(polled);
      onFailures();
    };
  }, [polled]);
  return polled;
}

/** Options for an answer that is needed once. */
export const ONCE = { until: () => true };
