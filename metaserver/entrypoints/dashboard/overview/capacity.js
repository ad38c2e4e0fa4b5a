// The space that the disks have, and the space that thin volumes were promised.

import { percent, size } from "../format.js";
import { html } from "../libraries.js";
import { Fill } from "../widgets/indicators.js";
import { Card, countColumn, nameColumn, Table } from "../widgets/layout.js";
import { fullness, poolStateColumn } from "./pool_state.js";

/** @typedef {import("../api.js").Answer} Answer */

/** @param {Answer} [health] A new leader does not know these figures for a few seconds. */
export const poolSpaceColumns = (health) =>
  [
    ["Used", (pool) => pool.used_bytes],
    // Room on some of its disks is of no use while the others refuse the writes.
    ["Free", (pool) => (fullness(pool, health) ? 0 : pool.free_bytes)],
  ].map(([title, bytesOf]) => ({
    title,
    kind: "number",
    value: (pool) => bytesOf(pool) ?? 0,
    cell: (pool) => (bytesOf(pool) === null ? "–" : size(bytesOf(pool))),
  }));

const poolColumns = (status, health) => [
  nameColumn("Pool", "name"),
  poolStateColumn(status, health),
  countColumn("Replicas", "replica_count"),
  countColumn("Copysets", "copyset_count"),
  countColumn("Volumes", "volume_count"),
];

/** @param {{pools?: Answer[], status: Answer, health?: Answer}} props */
export function Capacity({ pools, status, health }) {
  const isFull = pools?.length > 0 && pools.every((pool) => fullness(pool, health));
  const { used_bytes: used, capacity_bytes: capacity } = status;
  const overcommitment = capacity ? `${(status.provisioned_bytes / capacity).toFixed(2)}×` : "–";
  return html`
    <${Card} title="Capacity" aside="${percent(used, capacity)} of ${size(capacity)} used">
      <dl class="figures">
        <div><dt>Used</dt><dd>${size(used)}</dd></div>
        <div><dt>Free</dt><dd>${size(isFull ? 0 : status.free_bytes)}</dd></div>
        <div><dt>Provisioned</dt><dd>${size(status.provisioned_bytes)}</dd></div>
        <div><dt>Overcommitment</dt><dd>${overcommitment}</dd></div>
      </dl>
      <${Fill} used=${used} capacity=${capacity} />
      <p class="muted">Replicas are counted, and the disks' reserves are not free. Above 1×, the disks fill up before the volumes do.</p>
    <//>`;
}

/** @param {{pools?: Answer[], status: Answer, health?: Answer}} props */
export function Pools({ pools, status, health }) {
  return html`
    <${Card} title="Pools">
      <${Table} columns=${poolColumns(status, health)} rows=${pools} id="pool_id" empty="There is no pool yet." />
    <//>`;
}
