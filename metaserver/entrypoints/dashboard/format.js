// Numbers as people read them, in the units of the command line. Pure functions.

const SIZE_UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const TIME_UNITS = { d: 86400, h: 3600, m: 60, s: 1 };
const WHOLE = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

/** @param {number} value */
const short = (value) => (value >= 100 ? Math.round(value) : Number(value.toPrecision(3)));

/** @param {number} value */
export const count = (value) => WHOLE.format(value);

/** @type {(value: number, noun: string) => string} */
export const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** @param {number} bytes */
export function size(bytes) {
  const power = SIZE_UNITS.findLastIndex((_, index) => bytes >= 1024 ** index);
  return power < 0 ? "0 B" : `${short(bytes / 1024 ** power)} ${SIZE_UNITS[power]}`;
}

/** @param {number} bytesPerSecond */
export const throughput = (bytesPerSecond) => `${size(bytesPerSecond)}/s`;

/** @param {number} microseconds */
export function latency(microseconds) {
  if (microseconds < 1e3) return `${short(microseconds)} µs`;
  return microseconds < 1e6 ? `${short(microseconds / 1e3)} ms` : `${short(microseconds / 1e6)} s`;
}

/** @param {number} seconds A setting, exactly and as the command line reads it: 5400 is "1h30m". */
export function interval(seconds) {
  let [text, rest] = ["", seconds];
  for (const [unit, length] of Object.entries(TIME_UNITS)) {
    if (rest >= length) text += `${Math.floor(rest / length)}${unit}`;
    rest %= length;
  }
  return text || "0s";
}

/** @param {number} seconds A measured time, in at most two units. */
export function duration(seconds) {
  let step = 1;
  if (seconds >= TIME_UNITS.d) step = TIME_UNITS.h;
  else if (seconds >= 120) step = TIME_UNITS.m;
  return interval(Math.round(seconds / step) * step);
}

/** @type {(part: number, whole: number) => string} */
export const percent = (part, whole) => `${count(whole ? (100 * part) / whole : 0)} %`;

/** @param {number} atMs */
export const clock = (atMs) => new Date(atMs).toLocaleTimeString("en-GB");

/** @param {number} atMs */
export const date = (atMs) =>
  new Date(atMs).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "short" });

/** @param {number} atMs */
export const moment = (atMs) =>
  new Date(atMs).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** @type {(first: string, second: string) => number} Sorts "node-2" before "node-10". */
export const compareNames = new Intl.Collator("en", { numeric: true }).compare;
