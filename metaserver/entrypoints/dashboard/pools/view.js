// The view Pools: the space that each uses and has promised, and its settings.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { interval, percent, size } from "../format.js";
import { html } from "../libraries.js";
import { poolSpaceColumns } from "../overview/capacity.js";
import { poolStateColumn } from "../overview/pool_state.js";
import * as projectForms from "../projects/forms.js";
import { listLink } from "../route.js";
import { Choice, Field, Optional, Select } from "../widgets/dialog.js";
import { Fill } from "../widgets/indicators.js";
import {
  actionColumn,
  countColumn,
  nameColumn,
  sizeColumn,
  textColumn,
} from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";
import { furtherLimits, quotaFields, settingsBody } from "../widgets/quotas.js";
import { PoolSpace } from "./space.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @param {api.Answer} pool */
const limitsOf = ({ quota_bytes, overcommit_percent, trash_seconds }) => ({
  quota: quota_bytes ? size(quota_bytes) : "none",
  overcommit: overcommit_percent ? `${overcommit_percent}%` : "none",
  trash_time: trash_seconds ? interval(trash_seconds) : "none",
});

/** @type {(hints: Record<string, string>, pool?: api.Answer) => unknown} */
const limitFields = (hints, pool) =>
  quotaFields(
    pool,
    html`
    <${Optional} label="Overcommitment" name="overcommit" placeholder=${hints.overcommit} />
    <${Optional} label="Trash time" name="trash_time" placeholder=${hints.trash_time} />`,
  );

const LOCALITIES = [
  ["zone", "zone: replicas in the client's zone"],
  ["host", "host: replicas on its host, then in its zone"],
  ["off", "off"],
];

/** @param {string} unset The text of the choice that sends no value. */
const localityField = (unset) =>
  html`<${Select} label="Locality" name="locality" options=${[["", unset], ...LOCALITIES]} />`;

const REPLICAS = {
  three: { text: "3", replica_count: 3 },
  alone: { text: "2, and either goes on alone", replica_count: 2, min_replicas: 1 },
  both: { text: "2, and I/O waits for both", replica_count: 2, min_replicas: 2 },
};

/** @param {api.Answer} pool */
const replicasText = ({ replica_count, min_replicas }) =>
  replica_count === 2 && min_replicas === 1 ? REPLICAS.alone.text : `${replica_count}`;

/** @param {api.Answer} [pool] Without the tick, the metaserver refuses and states the risk. */
function replicaFields(pool) {
  const choices = Object.entries(REPLICAS).map(([name, { text }]) => [name, text]);
  const options = pool ? [["", `leave it at ${replicasText(pool)}`], ...choices] : choices;
  return html`
    <${Select} label="Replicas" name="replicas" options=${options} />
    <${Choice} label="Accept the risk of two replicas" name="accept_risk" />`;
}

/** @param {Record<string, string>} values */
function poolBody({ replicas, accept_risk, ...settings }) {
  if (!replicas) return settingsBody(settings);
  const { replica_count, min_replicas } = REPLICAS[replicas];
  return { ...settingsBody(settings), replica_count, min_replicas, accept_risk: !!accept_risk };
}

/** @param {api.Answer} pool */
function summary(pool) {
  const { quota, overcommit, trash_time } = limitsOf(pool);
  const further = furtherLimits(pool).join("; ");
  return `Pool ${pool.name} has quota ${quota}, overcommitment ${overcommit}, trash time ${trash_time}, locality ${pool.locality}.${further && ` It allows ${further}.`}`;
}

/** @type {() => Form} */
const create = () => ({
  needs: "create_pool",
  title: "Create a pool",
  explanation: "A replica that goes on alone has the only copy of new writes.",
  fields: html`
    <${Field} label="Name" name="name" />
    <${Optional} label="Disk class" name="disk_class" placeholder="such as nvme" />
    ${limitFields({ overcommit: "such as 150%", trash_time: "such as 7d" })}
    ${localityField("on if it has several hosts")}
    ${replicaFields()}`,
  verb: "Create",
  submit: async (values) => summary(await api.createPool(poolBody(values))),
});

/** @type {(pool: api.Answer) => Form} */
const change = (pool) => ({
  needs: "update_pool",
  title: `Settings of ${pool.name}`,
  explanation: 'An empty field leaves its setting as it is, and "none" removes the setting.',
  fields: html`${limitFields(limitsOf(pool), pool)}${localityField(`leave it at ${pool.locality}`)}${replicaFields(pool)}`,
  verb: "Save",
  submit: async (values) => summary(await api.updatePool(pool, poolBody(values))),
});

/** @type {(pool: api.Answer) => Form} */
const remove = ({ name, pool_id }) => ({
  needs: "delete_pool",
  title: `Delete the pool ${name}`,
  explanation: "It must have no volumes, snapshots or trash.",
  confirmation: name,
  verb: "Delete",
  async submit() {
    await api.deletePool({ name, pool_id });
    return `Deleted the pool ${name}.`;
  },
});

/** @param {api.Answer[]} chunkservers Pools can share disks, so the fill is that of the disks. */
function fillColumn(chunkservers) {
  const fullest = (pool) =>
    chunkservers
      .filter(({ store_id }) => pool.store_ids.includes(store_id))
      .reduce((most, store) => Math.max(most, store.used_bytes / (store.capacity_bytes || 1)), 0);
  return {
    title: "Its disks",
    value: fullest,
    cell: (pool) => html`
      <${Fill} used=${fullest(pool)} capacity=${1} />
      <p class="muted">The fullest is at ${percent(fullest(pool), 1)}</p>`,
  };
}

const columnsWith = (status, health) => [
  {
    ...nameColumn("Name", "name"),
    cell: ({ name }) => html`<a href=${listLink("pools", { name })}>${name}</a>`,
  },
  poolStateColumn(status, health),
  { ...countColumn("Replicas", "replica_count"), cell: replicasText },
  countColumn("Volumes", "volume_count"),
  ...poolSpaceColumns(health),
  fillColumn(status.chunkservers),
  sizeColumn("Provisioned", "provisioned_bytes"),
  {
    ...sizeColumn("Quota", "quota_bytes"),
    cell: (pool) =>
      html`${limitsOf(pool).quota}${furtherLimits(pool).map((text) => html`<p class="muted">${text}</p>`)}`,
  },
  { ...countColumn("Trash time", "trash_seconds"), cell: (pool) => limitsOf(pool).trash_time },
  textColumn("Locality", "locality"),
  actionColumn(
    (pool) => html`
      <${Action} of=${pool.name} form=${change(pool)}>Settings<//>
      <${Action} of=${pool.name} form=${remove(pool)}>Delete<//>`,
  ),
];

/** @param {import("../app.js").ViewProps} props */
export function Pools({ status, health, pools, query }) {
  const name = query.get("name");
  if (name) return html`<${PoolSpace} key=${name} name=${name} />`;
  return html`
    <${Listing} title="Pools" load=${api.pools} columns=${columnsWith(status, health)}
        id="pool_id" empty="There is no pool yet.">
      ${!status.project_count && html`<${Action} form=${projectForms.create(pools)}>Create project<//>`}
      <${Action} primary form=${create()}>Create pool<//>
    <//>`;
}
