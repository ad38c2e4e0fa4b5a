// What a volume is used for, how it is doing, and how much of it is used.

import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Badge } from "../widgets/indicators.js";

const INTERVAL_MS = 5000; // Each request reaches every chunkserver of the volumes' pools.
const TONES = {
  healthy: "ok",
  degraded: "warn",
  "at risk": "warn",
  "load waits": "warn",
  unknown: "warn",
  stalled: "error",
  full: "error",
  "not served": "error",
  "load failed": "error",
  "data lost": "error",
  damaged: "error",
  unavailable: "error",
};
export const HEALTH_WORDS = Object.keys(TONES);

/** @type {(volumeIds: number[]) => Map<number, api.Answer> | undefined} An old health is unknown. */
export function useConditions(volumeIds) {
  const load = () => api.conditionsOf(volumeIds);
  const { data, error } = usePoll(load, [volumeIds.join()], { intervalMs: INTERVAL_MS });
  if (!error || !data) return data;
  return new Map([...data].map(([id, old]) => [id, { ...old, health: "unknown" }]));
}

/** @param {api.Answer} [condition] */
export const toneOf = (condition) => condition && (TONES[condition.health] ?? "error");

/** @param {api.Answer} [condition] */
export const healthOf = (condition) =>
  html`<${Badge} tone=${toneOf(condition)}>${condition?.health ?? "unknown"}<//>`;

/** @param {api.Answer} [condition] */
export function usedText(condition) {
  if (typeof condition?.used_bytes !== "number") return "–";
  return `${condition.is_estimate ? "about " : ""}${size(condition.used_bytes)}`;
}

/** @type {(volume: api.Answer, condition?: api.Answer) => unknown} */
export function stateOf(volume, condition) {
  const { attachments, is_share, is_exported, is_standby, load_id, flattening } = volume;
  const isStopped = !condition || ["load failed", "load waits"].includes(condition.health);
  const hidesLoss = volume.lost_at_ms > 0 && condition?.health !== "data lost";
  const attached = attachments.length
    ? html`<${Badge} tone="ok">attached<//>`
    : html`<${Badge}>detached<//>`;
  // The attachment of a share or an export is its server's. Its health says whether that serves.
  return html`
    <div class="row">
      ${!(is_share || is_exported) && attached}
      ${is_share && html`<${Badge}>share<//>`}
      ${is_exported && html`<${Badge}>NVMe/TCP<//>`}
      ${is_standby && html`<${Badge}>standby<//>`}
      ${load_id > 0 && html`<${Badge} tone="warn">${isStopped ? "incomplete" : "loading"}<//>`}
      ${volume.move_id > 0 && html`<${Badge} tone="warn">moving to ${volume.moving_to}<//>`}
      ${hidesLoss && html`<${Badge} tone="error">data lost<//>`}
      ${flattening && html`<${Badge} tone="warn">flattening<//>`}
    </div>`;
}
