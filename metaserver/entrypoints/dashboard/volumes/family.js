// The tree around a volume: each snapshot is below its volume, and each clone below its source.

import { Action } from "../actions.js";
import * as api from "../api.js";
import * as backupForms from "../backups/forms.js";
import { date } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { volumeLink } from "../route.js";
import { Badge } from "../widgets/indicators.js";
import { Card } from "../widgets/layout.js";
import * as forms from "./forms.js";

/** @param {{volume: api.Answer}} props */
export function Family({ volume }) {
  const { data } = usePoll(() => api.family(volume), [volume.name]);
  const members = data?.members ?? [];
  const children = Map.groupBy(members, (member) => member.parent_id);
  const branch = (member) => html`
    <li key=${member.id}>
      <${Member} member=${member} isShown=${member.id === volume.volume_id} volume=${volume} />
      ${children.has(member.id) && html`<ul class="tree">${children.get(member.id).map(branch)}</ul>`}
    </li>`;
  const tree = html`<ul>${children.get(0)?.map(branch)}</ul>`;
  const none = html`<p class="empty">This volume has no snapshots or clones.</p>`;
  return html`
    <${Card} title="Snapshots and clones" aside=${data?.next && `The oldest ${members.length}`}>
      ${members.length === 1 ? none : tree}
    <//>`;
}

/** @param {{member: api.Answer, isShown: boolean, volume: api.Answer}} props */
function Member({ member, isShown, volume }) {
  const { name } = member;
  if (member.deleted) return html`<div class="row muted">${name}<${Badge}>deleted<//></div>`;
  if (member.kind === "volume") {
    return html`
      <div class="row">
        ${isShown ? html`<strong>${name}</strong>` : html`<a href=${volumeLink(member)}>${name}</a>`}
        ${member.parent_id > 0 && html`<${Badge}>clone<//>`}
      </div>`;
  }
  return html`
    <div class="row">
      <span>${name.slice(name.indexOf("@"))}</span>
      <span class="muted">${date(member.created_at_ms)}</span>
      <${Action} of=${name} form=${forms.clone(member)}>Clone<//>
      <${Action} of=${name} form=${backupForms.backUp(member, volume)}>Back up<//>
      <${Action} of=${name} form=${forms.rollBack(member)}>Roll back<//>
      <${Action} of=${name} form=${forms.deleteSnapshot(member)}>Delete<//>
    </div>`;
}
