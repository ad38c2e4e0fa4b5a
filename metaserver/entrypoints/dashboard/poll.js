// Keeps an answer of the API up to date. Invariants: a poll waits for its answer before it asks
// again, a hidden tab asks nothing, and an answer to an outdated question is dropped.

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

/**
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown[]} [inputs] A change of one of these starts a request at once, as does an action.
 * @param {{once?: boolean, intervalMs?: number}} [options] With `once`, only such a change repeats the request.
 * @returns {Polled<T>}
 */
export function usePoll(load, inputs = [], { once = false, intervalMs = INTERVAL_MS } = {}) {
  const { doneCount } = useActions();
  const [polled, setPolled] = useState({});
  useLayoutEffect(() => {
    let isCurrent = true;
    async function poll() {
      while (isCurrent) {
        try {
          const data = await load();
          if (isCurrent) setPolled({ data, atMs: Date.now() });
        } catch (error) {
          if (isCurrent) setPolled((last) => ({ ...last, error }));
          if (error.status === 401) return;
        }
        if (once) return;
        await new Promise((resume) => setTimeout(resume, intervalMs));
        await new Promise(requestAnimationFrame); // A hidden tab gets no frames.
      }
    }
    poll();
    return () => {
      isCurrent = false;
    };
  }, [...inputs, doneCount]);
  return polled;
}
