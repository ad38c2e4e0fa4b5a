// The view Topology: zones, their hosts, and each host's disks. A disk is one chunkserver.

import { Action } from "../actions.js";
import {
  compareNames,
  count,
  counted,
  date,
  duration,
  percent,
  size,
  throughput,
} from "../format.js";
import { html } from "../libraries.js";
import { combined } from "../rates.js";
import { Badge, Fill } from "../widgets/indicators.js";
import { Card } from "../widgets/layout.js";
import * as forms from "./forms.js";
import { Metaservers } from "./metaservers.js";
import { Recovery } from "./recovery.js";

/** @typedef {import("../api.js").Answer} Answer */

const TONES = { up: "ok", down: "error", gone: "error", failed: "error", unknown: "warn" };

/** @param {import("../app.js").ViewProps} props */
export function Topology({ status, activity }) {
  const rates = new Map(activity?.stores.map((store) => [store.store_id, store.rates]));
  const disks = status.chunkservers
    .filter(({ life }) => life !== "removed")
    .map((each) => ({ ...each, rates: rates.get(each.store_id) }))
    .sort((first, second) => compareNames(first.data_address, second.data_address));
  const none = html`<p class="empty">No chunkserver has registered yet.</p>`;
  return html`
    <h1>Topology</h1>
    <${Recovery} status=${status} />
    ${disks.length ? grouped(disks, "zone").map(zone) : none}
    <${Metaservers} />`;
}

/** @type {(disks: Answer[], field: string) => [string, Answer[]][]} */
function grouped(disks, field) {
  const groups = [...Map.groupBy(disks, (each) => each[field])];
  return groups.sort(([first], [second]) => compareNames(first, second));
}

/** @param {Answer[]} disks */
function fillText(disks) {
  const sum = (field) => disks.reduce((total, each) => total + each[field], 0);
  return `${percent(sum("used_bytes"), sum("capacity_bytes"))} of ${size(sum("capacity_bytes"))} used`;
}

/** @param {[string, Answer[]]} group */
function zone([name, disks]) {
  const hosts = grouped(disks, "server");
  const summary = [counted(hosts.length, "host"), counted(disks.length, "disk"), fillText(disks)];
  return html`
    <${Card} key=${name} title="Zone ${name}" aside=${summary.join(" · ")}>${hosts.map(host)}<//>`;
}

/** @param {[string, Answer[]]} group */
function host([name, disks]) {
  return html`
    <div class="host" key=${name}>
      <div>
        <h3>${name}</h3>
        <p class="muted">${fillText(disks)}</p>
        ${disks.length > 1 && maintenance(name, disks)}
      </div>
      <ul class="disks">${disks.map(disk)}</ul>
    </div>`;
}

/** @type {(called: string, disks: Answer[]) => unknown} */
function maintenance(called, disks) {
  const ids = disks.map((each) => each.store_id);
  return disks.every((each) => each.maintenance_until_ms)
    ? html`<${Action} of=${called} form=${forms.endMaintenance(called, ids)}>End maintenance<//>`
    : html`<${Action} of=${called} form=${forms.beginMaintenance(called, ids)}>Maintenance<//>`;
}

/** @param {Answer} store */
function disk(store) {
  const called = store.store_id.slice(0, 8);
  const draining =
    store.life === "draining"
      ? html`<${Action} of=${called} form=${forms.undrain(called, store.store_id)}>Undrain<//>`
      : html`<${Action} of=${called} form=${forms.drain(called, store.store_id)}>Drain<//>`;
  const isUp = store.state === "up";
  const until = store.maintenance_until_ms;
  const tone = until && store.state === "down" ? "warn" : TONES[store.state];
  const drain = store.assigned_count ? "draining" : "drained";
  return html`
    <li key=${store.store_id} class="disk ${isUp ? "" : tone}">
      <div class="row spread">
        <p><strong>${called}</strong> <span class="muted">${store.data_address}</span></p>
        ${store.life === "draining" && html`<${Badge} tone="warn">${drain}<//>`}
        <${Badge} tone=${tone}>${store.state}<//>
      </div>
      <${Fill} used=${store.used_bytes} capacity=${store.capacity_bytes} />
      <div class="row spread">
        <p>${size(store.used_bytes)} of ${size(store.capacity_bytes)}${store.disk_class && ` · ${store.disk_class}`}</p>
        <p>${counted(store.replica_count, "replica")}, leads ${store.leader_count}</p>
      </div>
      <p class="muted">${store.failure || activityText(store)}</p>
      ${until > 0 && html`<p><${Badge} tone="warn">maintenance<//> until ${date(until)}</p>`}
      <div class="row">${maintenance(called, [store])}${draining}</div>
    </li>`;
}

/** @param {Answer} store */
function activityText({ state, heartbeat_age_ms: ageMs, rates }) {
  if (state !== "up") return ageMs ? `No heartbeat for ${duration(ageMs / 1000)}` : "No heartbeat";
  const { iops, bytesPerSecond } = combined(rates);
  return iops ? `${count(iops)} IOPS · ${throughput(bytesPerSecond)}` : "No client requests";
}
