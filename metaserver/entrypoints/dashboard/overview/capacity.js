// The space that the disks have, and the space that thin volumes were promised.

import { percent, size } from "../format.js";
import { html } from "../libraries.js";
import { Fill } from "../widgets/indicators.js";
import { Card, countColumn, nameColumn, sizeColumn, Table } from "../widgets/layout.js";
import { poolStateColumn } from "./pool_state.js";

/** @typedef {import("../api.js").Answer} Answer */

/** A new leader does not know these for a few seconds. */
export const poolSpaceColumns = [
  ["Used", "used_bytes"],
  ["Free", "free_bytes"],
].map(([title, field]) => ({
  ...sizeColumn(title, field),
  cell: (pool) => (pool[field] === null ? "–" : size(pool[field])),
}));

const poolColumns = (status) => [
  nameColumn("Pool", "name"),
  poolStateColumn(status),
  countColumn("Replicas", "replica_count"),
  countColumn("Copysets", "copyset_count"),
  countColumn("Volumes", "volume_count"),
];

/** @param {{status: Answer}} props */
export function Capacity({ status }) {
  const { used_bytes: used, capacity_bytes: capacity } = status;
  const overcommitment = capacity ? `${(status.provisioned_bytes / capacity).toFixed(2)}×` : "–";
  return html`
    <${Card} title="Capacity" aside="${percent(used, capacity)} of ${size(capacity)} used">
      <dl class="figures">
        <div><dt>Used</dt><dd>${size(used)}</dd></div>
        <div><dt>Free</dt><dd>${size(capacity - used)}</dd></div>
        <div><dt>Provisioned</dt><dd>${size(status.provisioned_bytes)}</dd></div>
        <div><dt>Overcommitment</dt><dd>${overcommitment}</dd></div>
      </dl>
      <${Fill} used=${used} capacity=${capacity} />
      <p class="muted">Replicas are counted. Above 1×, the disks fill up before the volumes do.</p>
    <//>`;
}

/** @param {{pools?: Answer[], status: Answer}} props */
export function Pools({ pools, status }) {
  return html`
    <${Card} title="Pools">
      <${Table} columns=${poolColumns(status)} rows=${pools} id="pool_id" empty="There is no pool yet." />
    <//>`;
}
