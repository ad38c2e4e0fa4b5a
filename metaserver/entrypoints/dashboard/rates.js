// I/O rates and their recent history. The cluster reports only the present, so the history is what
// this tab has seen.

import { useEffect, useState } from "./libraries.js";

/**
 * @typedef {object} IoRates
 * @property {number} read_iops
 * @property {number} write_iops
 * @property {number} read_bytes_per_second
 * @property {number} write_bytes_per_second
 * @property {number} read_latency_us
 * @property {number} write_latency_us
 * @property {number | null} [near_percent]
 */
/** @typedef {{atMs: number, rates: IoRates | null}} Sample Null marks a gap. */

const HISTORY_MS = 300_000;
const GAP_MS = 10_000;

/** @type {IoRates} */
export const IDLE = {
  read_iops: 0,
  write_iops: 0,
  read_bytes_per_second: 0,
  write_bytes_per_second: 0,
  read_latency_us: 0,
  write_latency_us: 0,
};

/** @param {IoRates} rates Reads and writes together; the latency is the mean of all requests. */
export function combined(rates = IDLE) {
  const iops = rates.read_iops + rates.write_iops;
  const waitedUs =
    rates.read_iops * rates.read_latency_us + rates.write_iops * rates.write_latency_us;
  return {
    iops,
    bytesPerSecond: rates.read_bytes_per_second + rates.write_bytes_per_second,
    latencyUs: iops ? waitedUs / iops : 0,
  };
}

/** @type {(atMs?: number, rates?: IoRates) => Sample[]} Adds a sample when `atMs` changes. */
export function useHistory(atMs, rates = IDLE) {
  const [samples, setSamples] = useState([]);
  useEffect(() => {
    if (!atMs) return;
    const kept = samples.filter((sample) => sample.atMs > atMs - HISTORY_MS && sample.atMs < atMs);
    if (kept.length && atMs - kept.at(-1).atMs > GAP_MS) kept.push({ atMs: atMs - 1, rates: null });
    setSamples([...kept, { atMs, rates }]);
  }, [atMs]);
  return samples;
}
