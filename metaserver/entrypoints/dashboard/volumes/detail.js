// One volume: its actions, live I/O, facts and labels, snapshots and clones, and backups.

import * as api from "../api.js";
import { count, date, duration, size, throughput } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useHistory } from "../rates.js";
import { Problem } from "../widgets/indicators.js";
import { IoPlots } from "../widgets/io.js";
import { Card, Facts } from "../widgets/layout.js";
import { Backups } from "./backups.js";
import { Family } from "./family.js";
import * as forms from "./forms.js";
import { stateOf } from "./state.js";

/** @param {{name: string, actions: import("./view.js").Actions}} props */
export function VolumeDetail({ name, actions }) {
  const { data: volume, error } = usePoll(() => api.volume(name), [actions.doneCount]);
  const heading = html`<h1><a href="#/volumes">Volumes</a> / ${name}</h1>`;
  if (!volume?.name || error?.status === 404) return html`${heading}<${Problem} error=${error} />`;
  const { open } = actions;
  return html`
    <header>
      <div class="row">${heading}${stateOf(volume)}</div>
      <div class="row">
        <button onClick=${() => open(forms.resize(volume))}>Resize</button>
        <button onClick=${() => open(forms.snapshot(name))}>Snapshot</button>
        <button onClick=${() => open(forms.clone(name))}>Clone</button>
        <button class="danger" onClick=${() => open(forms.deleteVolume(volume))}>Delete</button>
      </div>
    </header>
    <${Problem} error=${error} />
    <${VolumePlots} key=${volume.volume_id} volumeId=${volume.volume_id} />
    <div class="columns">
      <${Details} volume=${volume} />
      <${Family} volume=${volume} actions=${actions} />
    </div>
    <${Backups} name=${name} />`;
}

/** @param {{volumeId: number}} props */
function VolumePlots({ volumeId }) {
  const { data, atMs } = usePoll(() => api.ratesOf([volumeId]));
  return html`<${IoPlots} samples=${useHistory(atMs, data?.get(volumeId))} />`;
}

/** @param {{volume: api.Answer}} props */
function Details({ volume }) {
  const lines = (items, text) =>
    items.length ? items.map((item) => html`<p>${text(item)}</p>`) : null;
  const schedule = ({ name, every_seconds, keep, backup }) =>
    `${name}: every ${duration(every_seconds)}, keeps ${keep}${backup?.paused ? ", backups paused" : ""}`;
  const facts = {
    Size: size(volume.size_bytes),
    Pool: volume.pool,
    Created: date(volume.created_at_ms),
    "Cloned from": volume.source || null,
    Claim: volume.claim || null,
    Node: volume.nodes.join(", ") || null,
    "Attached by": lines(volume.attachments, ({ holder, mode }) => `${holder} (${mode})`),
    "I/O limits": limits(volume.qos).join(", ") || "None",
    Schedules: lines(volume.schedules, schedule),
    Labels: lines(
      Object.entries(volume.labels).sort(),
      (label) => html`<code>${label.join("=")}</code>`,
    ),
  };
  return html`<${Card} title="Details"><${Facts} facts=${facts} /><//>`;
}

/** @type {(qos: api.Answer) => string[]} */
function limits(qos) {
  const scopes = { "": "", read_: " for reads", write_: " for writes" };
  const texts = Object.entries(scopes).flatMap(([prefix, scope]) => {
    const [iops, bandwidth] = [qos[`${prefix}iops`], qos[`${prefix}bandwidth`]];
    return [iops && `${count(iops)} IOPS${scope}`, bandwidth && `${throughput(bandwidth)}${scope}`];
  });
  return texts.filter(Boolean);
}
