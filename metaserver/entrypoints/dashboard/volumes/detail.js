// One volume: its actions, health, live I/O, facts, snapshots and clones, disks and backups.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { Backups } from "../backups/list.js";
import { Schedules } from "../backups/schedules.js";
import { date, size } from "../format.js";
import { html, useLayoutEffect } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useHistory } from "../rates.js";
import { replaceLink, volumeLink } from "../route.js";
import { Remedy } from "../widgets/indicators.js";
import { IoPlots } from "../widgets/io.js";
import { Card, Facts } from "../widgets/layout.js";
import * as bulk from "./bulk.js";
import { Disks } from "./disks.js";
import { Family } from "./family.js";
import * as forms from "./forms.js";
import { Move, MoveButton } from "./move.js";
import { healthOf, stateOf, toneOf, useConditions, usedText } from "./state.js";

/**
 * @param {{name: string, id: number, status: api.Answer, pools: string[]}} props
 * Without an id, it looks one up.
 */
export function VolumeDetail({ name, id, status, pools }) {
  const { data: volume } = usePoll(() => api.volume(name, id));
  useLayoutEffect(() => {
    const isShown = location.hash.startsWith("#/volumes?"); // The user may just have left.
    if (isShown && volume && (volume.name !== name || !id)) replaceLink(volumeLink(volume));
  }, [volume?.name]);
  const condition = useConditions(volume ? [volume.volume_id] : [])?.get(volume?.volume_id);
  const heading = html`<h1><a href="#/volumes">Volumes</a> / ${name}</h1>`;
  const gone = html`
    <p class="empty">This volume does not exist, or your key cannot see it. The <a href="#/trash">trash</a> lists deleted volumes and their snapshots.</p>`;
  if (!volume || !id) return html`${heading}${volume === null && gone}`;
  const trouble = html`
    <div class="problem ${toneOf(condition)}"><${Remedy} text=${condition?.problem} /></div>`;
  return html`
    <header>
      <div class="row">${heading}${healthOf(condition)}${stateOf(volume, condition)}</div>
      <div class="row">
        ${volume.lost_at_ms > 0 && html`<${Action} form=${forms.acknowledgeLoss(volume)}>Acknowledge loss<//>`}
        <${Action} form=${forms.resize(volume)}>Resize<//>
        <${Action} form=${forms.limits(volume)}>I/O limits<//>
        <${Action} form=${bulk.label([volume])}>Label<//>
        <${Action} form=${bulk.snapshot([volume])}>Snapshot<//>
        <${Action} form=${bulk.backUp([volume])}>Back up<//>
        <${Action} form=${forms.clone(volume)}>Clone<//>
        <${MoveButton} volume=${volume} pools=${pools} />
        <${Action} form=${forms.deleteVolume(volume)}>Delete<//>
      </div>
    </header>
    ${condition?.problem && trouble}
    <${Move} volume=${volume} />
    <${VolumePlots} key=${volume.volume_id} volumeId=${volume.volume_id} />
    <div class="columns">
      <${Details} volume=${volume} condition=${condition} />
      <${Disks} volume=${volume} status=${status} />
    </div>
    <${Schedules} volume=${volume} />
    <${Family} volume=${volume} />
    <${Backups} volume=${volume} />`;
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
    "I/O limits": forms.limitsText(volume.effective_qos) || "None",
    Labels: lines(
      Object.entries(volume.labels).sort(),
      (label) => html`<code>${label.join("=")}</code>`,
    ),
  };
  return html`<${Card} title="Details"><${Facts} facts=${facts} /><//>`;
}
