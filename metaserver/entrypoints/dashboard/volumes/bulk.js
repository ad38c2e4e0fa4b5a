// The forms that act on several volumes, with requests of its own for each volume.
// Invariants: a refusal stops no other volume, and a form that is sent again repeats no success.

import * as api from "../api.js";
import { count, counted, interval } from "../format.js";
import { html, useState } from "../libraries.js";
import { ONCE, usePoll } from "../poll.js";
import { RepositoryField, usualRepository } from "../repositories/field.js";
import { Choice, Field, Optional, Told } from "../widgets/dialog.js";
import { Remedy, withCode } from "../widgets/indicators.js";
import { inFormWords } from "../widgets/refusals.js";

/**
 * @callback BulkForm
 * @param {api.Answer[]} volumes
 * @param {(volume: api.Answer) => void} [onDone]
 * @returns {import("../widgets/dialog.js").Form}
 */

const PARALLEL_MAX = 4; // A browser has six connections to a host, and the polls need some.

/** Returns a form's `submit`. `past` begins its message, and `act` gets a volume and the values. */
function forEach(volumes, onDone, past, act) {
  const left = new Set(volumes);
  return async (values) => {
    const [queue, errors] = [[...left], new Map()];
    let outage; // After it, each further volume would only wait for its own time limit.
    async function work() {
      while (queue.length && !outage) {
        const volume = queue.shift();
        try {
          await act(volume, values);
          left.delete(volume);
          onDone?.(volume);
        } catch (error) {
          errors.set(volume, error);
          if (!error.status) outage = error;
        }
      }
    }
    await Promise.all(Array.from({ length: PARALLEL_MAX }, work));
    if (!left.size) return `${past} ${called(volumes)}.`;
    if (volumes.length === 1) throw errors.get(volumes[0]);
    const failure = new api.ApiError(0, {
      message: `${past} ${count(volumes.length - left.size)} of ${called(volumes)}.`,
      remedy: "The others stay selected. Send the form again to retry only them.",
    });
    const item = (volume) => {
      const { message, remedy } = inFormWords(errors.get(volume) ?? { message: "Not tried." });
      return html`<li><strong>${volume.name}</strong>: ${withCode(message)}<${Remedy} text=${remedy} /></li>`;
    };
    failure.details = html`<ul class="scrolling">${[...left].map(item)}</ul>`;
    throw failure;
  };
}

const called = (volumes) =>
  volumes.length === 1 ? volumes[0].name : counted(volumes.length, "volume");
const names = (volumes) =>
  volumes.length > 1 &&
  html`<p class="scrolling">${volumes.map(({ name }) => name).join(", ")}</p>`;

function SnapshotName() {
  const [now] = useState(() => new Date().toISOString().replace(/[-:]|\.\d+/g, ""));
  return html`<${Field} label="Name of the snapshot" name="snapshot" defaultValue="manual-${now}" />`;
}

/** @type {BulkForm} */
export const snapshot = (volumes, onDone) => ({
  needs: "create_snapshot",
  title: `Take a snapshot of ${called(volumes)}`,
  explanation: `A snapshot keeps the present content, also of a volume in use.${volumes.length > 1 ? " These are not taken at the same instant." : ""}`,
  fields: html`${names(volumes)}<${SnapshotName} />`,
  verb: "Take snapshot",
  submit: forEach(volumes, onDone, "Took a snapshot of", (volume, { snapshot }) =>
    api.createSnapshot(volume, snapshot),
  ),
});

/** @type {BulkForm} */
export function backUp(volumes, onDone) {
  const left = new Map(); // A second attempt uses a snapshot that the first could not take back.
  async function act(volume, { snapshot, url, ...s3 }) {
    const key = `${volume.volume_id}@${snapshot}`;
    const taken = left.get(key) ?? (await api.createSnapshot(volume, snapshot));
    left.delete(key);
    try {
      await api.backUp(taken, url, s3);
    } catch (error) {
      // The cluster refuses this deletion if the backup has started after all.
      await api.remove(taken).catch(() => {
        left.set(key, taken);
        error.message += ` The snapshot ${taken.name} may still exist.`;
      });
      throw error;
    }
  }
  return {
    needs: "create_backup",
    title: `Back up ${called(volumes)}`,
    explanation: "This takes a snapshot and backs it up. Both stay until you delete them.",
    fields: html`${names(volumes)}<${SnapshotName} /><${RepositoryField} initial=${volumes.map(usualRepository).find(Boolean)} />`,
    verb: "Back up",
    submit: forEach(volumes, onDone, "Started the backup of", act),
  };
}

/** @type {BulkForm} */
export const label = (volumes, onDone) => ({
  needs: "label_volume",
  title: `Label ${called(volumes)}`,
  explanation: "Policies can select volumes by label, so this may begin or end their backups.",
  fields: html`
    ${names(volumes)}
    <div class="pairs"><${Field} label="Key" name="key" /><${Optional} label="Value" name="value" /></div>
    <${Choice} name="remove" label="Remove the label with this key" />`,
  verb: "Save",
  submit: forEach(volumes, onDone, "Changed the labels of", (volume, { key, value, remove }) =>
    api.setLabels(volume, { [key]: remove ? null : value }),
  ),
});

/** @param {{volumes: api.Answer[]}} props Promises the trash only where a pool is known to have one. */
function Fates({ volumes }) {
  const { data: pools } = usePoll(api.pools, [], ONCE);
  function item({ name, volume_id, pool, claim }) {
    const seconds = pools?.find((each) => each.name === pool)?.trash_seconds;
    const fate = seconds
      ? `will stay in the trash for ${interval(seconds)}`
      : "will be deleted for good";
    const told = html`${fate}<${Told} name=${volume_id} value=${seconds ?? 0} />`;
    return html`<li><strong>${name}</strong>${claim && ` (claim ${claim})`} ${pools && told}</li>`;
  }
  const warning = html`<p class="problem warn">Kubernetes does not learn of these deletions, so delete the claims instead if they exist.</p>`;
  return html`<ul class="scrolling">${volumes.map(item)}</ul>${volumes.some(({ claim }) => claim) && warning}`;
}

/** @type {BulkForm} */
export const remove = (volumes, onDone) => ({
  needs: "delete_volume",
  title: `Delete ${called(volumes)}`,
  explanation: "Snapshots, clones and backups stay. A volume that is in use is not deleted.",
  fields: html`<${Fates} volumes=${volumes} />`,
  confirmation: called(volumes),
  verb: "Delete",
  submit: forEach(volumes, onDone, "Deleted", (volume, { [volume.volume_id]: trash_seconds }) =>
    api.remove(volume, { claim: volume.claim, ...(trash_seconds && { trash_seconds }) }),
  ),
});
