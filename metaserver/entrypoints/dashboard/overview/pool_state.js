// Whether a pool serves I/O. Its own `state` says only whether it has been formed.

import { count } from "../format.js";
import { html } from "../libraries.js";
import { Remedy, State } from "../widgets/indicators.js";

/** @typedef {import("../api.js").Answer} Answer */

// The first that applies to any copyset names the pool's state.
const TROUBLES = [
  ["copysets_without_leader", "error", "unavailable", "have no leader"],
  ["copysets_cut_off", "warn", "unknown", "send no heartbeats"],
  ["copysets_at_risk", "warn", "at risk", "are at risk"],
  ["copysets_degraded", "warn", "degraded", "are degraded"],
];

/** @type {(pool: Answer, health?: Answer) => Answer | undefined} The finding that it is full. */
export const fullness = ({ name }, health) =>
  health?.findings.find(({ code, subject }) => code === "pool_full" && subject === name);

/** @type {(pool: Answer, status: Answer, health?: Answer) => {tone: string, state: string, why: string}} */
function judge(pool, status, health) {
  const { pool_id, state, copyset_count, placement_warning } = pool;
  const condition = status.pool_conditions.find((each) => each.pool_id === pool_id);
  const trouble = state === "ready" && TROUBLES.find(([field]) => condition?.[field]);
  if (fullness(pool, health) && !condition?.copysets_without_leader) {
    return { tone: "error", state: "full", why: "Writes that need new space fail." };
  }
  if (!trouble) {
    const tone = state === "ready" && !placement_warning ? "ok" : "warn";
    return { tone, state, why: "" };
  }
  const [field, tone, word, verb] = trouble;
  const why = `${count(condition[field])} of ${count(copyset_count)} copysets ${verb}.`;
  return { tone, state: word, why };
}

/** @param {Answer} pool The whole warning would stretch the row to many lines. */
const placement = ({ placement_warning: text }) =>
  text && html`<details><summary>Replicas not apart</summary><${Remedy} text=${text} /></details>`;

/** @type {(status: Answer, health?: Answer) => import("../widgets/layout.js").Column} */
export const poolStateColumn = (status, health) => ({
  title: "State",
  value: (pool) => judge(pool, status, health).state,
  cell: (pool) => html`<${State} ...${judge(pool, status, health)} />${placement(pool)}`,
});
