// The forms that change volumes and snapshots. The cluster validates names and sizes, so
// the dashboard accepts exactly what the command line accepts.

import * as api from "../api.js";
import * as format from "../format.js";
import { html } from "../libraries.js";
import { ONCE, usePoll } from "../poll.js";
import { s3Fields } from "../repositories/field.js";
import { volumeLink } from "../route.js";
import { Field, Optional, Told } from "../widgets/dialog.js";
import { NameField, PoolField } from "../widgets/scope.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @type {(pools: string[]) => Form} */
export const create = (pools) => ({
  needs: "create_volume",
  title: "Create a volume",
  explanation: "A volume is thin: it takes space only when data is written.",
  fields: html`
    <${NameField} label="Name" />
    <${Field} label="Size" name="size" placeholder="such as 10GiB" />
    <${PoolField} pools=${pools} />`,
  verb: "Create",
  async submit({ name, size, pool }) {
    const created = await api.createVolume(name, size, pool);
    location.assign(volumeLink(created));
    return `Created ${name} with ${format.size(created.size_bytes)}.`;
  },
});

/** @type {(pools: string[]) => Form} */
export const importImage = (pools) => ({
  needs: "import_volume",
  title: "Import a disk image",
  explanation: html`The new volume can be used at once, while it loads. For a local or compressed file, use <code>curve volume import</code>.`,
  fields: html`
    <${NameField} label="Name of the new volume" />
    <${Field} label="URL of the image" name="url" placeholder="https://HOST/disk.qcow2 or s3://BUCKET/KEY" />
    <div class="pairs">
      <${Optional} label="Size" name="size" placeholder="that of the image" />
      <${PoolField} pools=${pools} />
    </div>
    ${s3Fields()}`,
  verb: "Import",
  async submit({ name, url, size, pool, ...s3 }) {
    const created = await api.importVolume({ name, url, size: size || null, pool }, s3);
    location.assign(volumeLink(created));
    return `Created ${name} with ${format.size(created.size_bytes)}.`;
  },
});

/** @type {(volume: api.Answer) => Form} */
export const resize = ({ name, volume_id, size_bytes }) => ({
  needs: "resize_volume",
  title: `Resize ${name}`,
  explanation: `The volume has ${format.size(size_bytes)}. It can grow while in use, but not shrink.`,
  fields: html`<${Field} label="New size" name="size" placeholder="such as 20GiB, or +5GiB" />`,
  verb: "Resize",
  async submit({ size }) {
    const resized = await api.resize({ name, volume_id }, size);
    return `Resized ${name} to ${format.size(resized.size_bytes)}.`;
  },
});

/** @type {(volume: api.Answer) => Form} */
export const acknowledgeLoss = ({ name, volume_id, lost_at_ms }) => ({
  needs: "acknowledge_loss",
  title: `Acknowledge the loss of data in ${name}`,
  explanation: `The volume may lack writes, because replicas were given up at ${format.moment(lost_at_ms)}. This ends the report, and restores nothing.`,
  verb: "Acknowledge",
  async submit() {
    await api.acknowledgeLoss({ name, volume_id }, lost_at_ms);
    return `Acknowledged the loss in ${name}.`;
  },
});

/** @type {(source: api.Answer) => Form} The source is a volume or a snapshot. */
export const clone = (source) => ({
  needs: "clone_volume",
  title: `Clone ${source.name}`,
  explanation: "The clone is writable at once, and keeps its data when the source is deleted.",
  fields: html`<${NameField} label="Name of the clone" />`,
  verb: "Clone",
  async submit({ name }) {
    await api.clone(source, name);
    return `Cloned ${source.name} to ${name}.`;
  },
});

/** @param {{volumeId: number}} props Says what becomes of a volume's data when it is gone. */
export function FateOfData({ volumeId }) {
  const { data } = usePoll(() => api.snapshotsOf(volumeId), [], ONCE);
  if (!data) return "This cannot be undone. Snapshots, if it has any, keep their data.";
  const { length } = data.snapshots;
  const told = !data.next && html`<${Told} name="snapshot_count" value=${length} />`;
  if (!length) return html`This deletes the volume's data and cannot be undone.${told}`;
  const kept = `${data.next ? "over " : ""}${format.counted(length, "snapshot")}`;
  return html`This cannot be undone. Data stays in ${kept}, and takes space until you delete ${length > 1 ? "these" : "that"} in the view Trash.${told}`;
}

/** @param {{pool: string, volumeId: number}} props Promises the trash only once the pool is known to have one. */
export function Consequence({ pool, volumeId }) {
  const { data: pools } = usePoll(api.pools, [], ONCE);
  const seconds = pools?.find(({ name }) => name === pool)?.trash_seconds;
  if (seconds === undefined) return "Unless its pool has a trash, this cannot be undone.";
  const told = html`<${Told} name="trash_seconds" value=${seconds} />`;
  if (!seconds) return html`<${FateOfData} volumeId=${volumeId} />${told}`;
  return html`The volume stays in the trash for ${format.interval(seconds)}, from where it can be restored.${told}`;
}

/** @param {string | undefined} claim */
export const claimWarning = (claim) =>
  claim &&
  html`<p class="problem warn">It holds the data of the claim ${claim}. Kubernetes does not learn
    of this deletion, so delete the claim instead if it exists.</p>`;

/** @type {(volume: api.Answer) => Form} */
export const deleteVolume = ({ name, volume_id, claim, pool }) => ({
  needs: "delete_volume",
  title: `Delete ${name}`,
  explanation: html`<${Consequence} pool=${pool} volumeId=${volume_id} /> Its snapshots and clones stay.`,
  fields: claimWarning(claim),
  confirmation: name,
  verb: "Delete",
  async submit(told) {
    await api.remove({ name, volume_id }, { ...told, claim });
    location.replace("#/volumes");
    return `Deleted ${name}.`;
  },
});

/** @type {(snapshot: api.Answer) => Form} */
export const deleteSnapshot = ({ name, id }) => ({
  needs: "delete_snapshot",
  title: `Delete ${name}`,
  explanation: "This cannot be undone. The snapshot's clones keep their data.",
  fields: null,
  confirmation: name,
  verb: "Delete",
  async submit() {
    await api.remove({ name, id });
    return `Deleted ${name}.`;
  },
});

/** @type {(snapshot: api.Answer) => Form} */
export const rollBack = ({ name, id, created_at_ms }) => ({
  needs: "roll_back",
  title: `Roll back to ${name}`,
  explanation: `The volume gets its content of ${format.moment(created_at_ms)}. What was written since its last snapshot is lost. All snapshots stay.`,
  confirmation: name.split("@")[0],
  verb: "Roll back",
  async submit() {
    await api.rollBack({ name, id });
    return `Rolled back to ${name}.`;
  },
});

const SCOPES = { "": "", read_: " for reads", write_: " for writes" };

/** @type {(qos: api.Answer) => string} Empty if there is no limit. */
export function limitsText(qos) {
  const texts = Object.entries(SCOPES).flatMap(([prefix, scope]) => {
    const [iops, bandwidth] = [qos[`${prefix}iops`], qos[`${prefix}bandwidth`]];
    return [
      iops && `${format.count(iops)} IOPS${scope}`,
      bandwidth && `${format.throughput(bandwidth)}${scope}`,
    ];
  });
  return texts.filter(Boolean).join(", ");
}

/** @type {(volume: api.Answer) => Form} */
export const limits = ({ name, volume_id, effective_qos: qos }) => ({
  needs: "set_volume_qos",
  title: `I/O limits of ${name}`,
  explanation: "An empty field leaves its limit as it is, and 0 removes the volume's own limit.",
  fields: html`
    <div class="pairs">
      ${Object.entries(SCOPES).map(([prefix, scope]) => {
        const [iops, bandwidth] = [`${prefix}iops`, `${prefix}bandwidth`];
        return html`
          <${Field} label="IOPS${scope}" name=${iops} required=${false} pattern="[0-9]+"
              placeholder=${qos[iops] || "no limit"} />
          <${Field} label="Bandwidth${scope}" name=${bandwidth} required=${false}
              placeholder=${qos[bandwidth] ? format.throughput(qos[bandwidth]) : "such as 100MiB"} />`;
      })}
    </div>`,
  verb: "Set limits",
  async submit(values) {
    const given = Object.entries(values).filter(([, value]) => value);
    const typed = given.map(([key, value]) => [key, key.endsWith("iops") ? Number(value) : value]);
    const changed = await api.setLimits({ name, volume_id }, Object.fromEntries(typed));
    const text = limitsText(changed.effective_qos);
    return text ? `Limited ${name} to ${text}.` : `${name} has no limits.`;
  },
});
