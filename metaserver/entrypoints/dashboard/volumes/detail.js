// One volume: its actions, health, live I/O, facts, snapshots and clones, disks and backups.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { Backups } from "../backups/list.js";
import { Schedules } from "../backups/schedules.js";
import { date, size } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useHistory } from "../rates.js";
import { Problem, Remedy } from "../widgets/indicators.js";
import { IoPlots } from "../widgets/io.js";
import { Card, Facts } from "../widgets/layout.js";
import * as bulk from "./bulk.js";
import { Disks } from "./disks.js";
import { Family } from "./family.js";
import * as forms from "./forms.js";
import { healthOf, stateOf, toneOf, useConditions, usedText } from "./state.js";

/** @param {{name: string, status: api.Answer}} props */
export function VolumeDetail({ name, status }) {
  const { data: volume, error } = usePoll(() => api.volume(name));
  const condition = useConditions(volume ? [volume.volume_id] : [])?.get(volume?.volume_id);
  const heading = html`<h1><a href="#/volumes">Volumes</a> / ${name}</h1>`;
  if (!volume?.name || error?.status === 404) return html`${heading}<${Problem} error=${error} />`;
  const trouble = html`
    <div class="problem ${toneOf(condition)}"><${Remedy} text=${condition?.problem} /></div>`;
  return html`
    <header>
      <div class="row">${heading}${healthOf(condition)}${stateOf(volume, condition)}</div>
      <div class="row">
        <${Action} form=${forms.resize(volume)}>Resize<//>
        <${Action} form=${forms.limits(volume)}>I/O limits<//>
        <${Action} form=${bulk.label([volume])}>Label<//>
        <${Action} form=${bulk.snapshot([volume])}>Snapshot<//>
        <${Action} form=${bulk.backUp([volume])}>Back up<//>
        <${Action} form=${forms.clone(volume)}>Clone<//>
        <${Action} form=${forms.deleteVolume(volume)}>Delete<//>
      </div>
    </header>
    <${Problem} error=${error} />
    ${condition?.problem && trouble}
    <${VolumePlots} key=${volume.volume_id} volumeId=${volume.volume_id} />
    <div class="columns">
      <${Details} volume=${volume} condition=${condition} />
      <${Disks} name=${name} status=${status} />
    </div>
    <${Schedules} volume=${volume} />
    <${Family} volume=${volume} />
    <${Backups} name=${name} />`;
}

/** @param {{volumeId: number}} props */
function VolumePlots({ volumeId }) {
  const { data, atMs } = usePoll(() => api.ratesOf([volumeId]));
  const rates = data?.get(volumeId);
  const near = rates?.near_percent?.toFixed(0);
  return html`
    <${IoPlots} samples=${useHistory(atMs, rates)} />
    ${near && html`<p class="muted">${near}% of the requests are served near their client.</p>`}`;
}

/** @param {{volume: api.Answer, condition?: api.Answer}} props */
function Details({ volume, condition }) {
  const lines = (items, text) =>
    items.length ? items.map((item) => html`<p>${text(item)}</p>`) : null;
  const facts = {
    Size: size(volume.size_bytes),
    Used: usedText(condition),
    Pool: volume.pool,
    Mirror: volume.mirror || null,
    Created: date(volume.created_at_ms),
    "Cloned from": volume.source || null,
    Claim: volume.claim || null,
    Node: volume.nodes.join(", ") || null,
    "Attached by": lines(volume.attachments, ({ holder, mode }) => `${holder} (${mode})`),
    "I/O limits": forms.limitsText(volume.qos) || "None",
    Labels: lines(
      Object.entries(volume.labels).sort(),
      (label) => html`<code>${label.join("=")}</code>`,
    ),
  };
  return html`<${Card} title="Details"><${Facts} facts=${facts} /><//>`;
}
