// Keeps an answer of the API up to date. Invariants: a poll waits for its answer before it asks
// again, a hidden tab asks nothing, and an answer to an outdated question is dropped.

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
 * @param {unknown[]} [inputs] A change of one of these starts a request at once.
 * @param {{once?: boolean}} [options] With `once`, only such a change repeats the request.
 * @returns {Polled<T>}
 */
export function usePoll(load, inputs = [], { once = false } = {}) {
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
        await new Promise((resume) => setTimeout(resume, INTERVAL_MS));
        await new Promise(requestAnimationFrame); // A hidden tab gets no frames.
      }
    }
    poll();
    return () => {
      isCurrent = false;
    };
  }, inputs);
  return polled;
}
