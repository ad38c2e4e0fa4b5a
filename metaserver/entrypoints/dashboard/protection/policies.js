// The policies: what each selects, when it runs, what it keeps, and what goes wrong.

import { Action, useActions } from "../actions.js";
import * as api from "../api.js";
import { counted, date, interval } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { listLink } from "../route.js";
import { State } from "../widgets/indicators.js";
import { actionColumn, Card, nameColumn, Table } from "../widgets/layout.js";
import * as forms from "./forms.js";

export const SLOWLY = { intervalMs: 5000 }; // The protection list judges every volume.

const twoLines = (first, second) => html`<p>${first}</p><p class="muted">${second}</p>`;

/** @param {api.Answer} policy */
function selects({ name, pools, key_pool, namespaces, labels, volume_count }) {
  const pool = pools.join(" or ") || key_pool;
  const parts = [
    pool && `pool ${pool}`,
    namespaces.length && `namespace ${namespaces.join(" or ")}`,
    ...labels,
  ];
  const link = html`<a href=${listLink("protection", { policy: name })}>${counted(volume_count, "volume")}</a>`;
  return twoLines(parts.filter(Boolean).join(", ") || "All volumes", link);
}

/** @param {api.Answer} policy */
function runs({ at, cron, time_zone, every_seconds, next_at_ms }) {
  const times = at ? `Daily at ${at}` : html`<code>${cron}</code>`;
  return twoLines(
    cron ? html`${times} ${time_zone}` : `Every ${interval(every_seconds)}`,
    next_at_ms > 0 && `Next: ${date(next_at_ms)} your time`,
  );
}

/** @param {api.Answer} policy */
function keeps({ keep, backup, verify_every_seconds: verify }) {
  const backups = backup ? `${counted(backup.keep, "backup")} in ${backup.url}` : "no backups";
  return twoLines(
    `${counted(keep, "snapshot")}, ${backups}`,
    verify > 0 && `Verified every ${interval(verify)}`,
  );
}

/** @param {api.Answer} policy */
function state({ troubles, ran_at_ms }) {
  if (!troubles.length) return ran_at_ms ? `Ran ${date(ran_at_ms)}` : "Has not run yet";
  return troubles.map(({ kind, volumes, volume_count, reason }) => {
    const more = volume_count > volumes.length ? ` and ${volume_count - volumes.length} more` : "";
    const why = [volumes.length && volumes.join(", ") + more, reason].filter(Boolean).join(": ");
    const word = kind === "empty" ? "selects nothing" : kind.replace("_", " ");
    return html`<div><${State} tone="warn" state=${word} why=${why} /></div>`;
  });
}

/** @param {boolean} mayAdopt */
const columnsFor = (mayAdopt) => [
  nameColumn("Name", "name"),
  { title: "Selects", kind: "name", cell: selects },
  { title: "Runs", kind: "name", cell: runs },
  { title: "Keeps", kind: "name", cell: keeps },
  { title: "State", kind: "name", cell: state },
  actionColumn(
    (each) => html`
      ${
        each.paused
          ? html`<${Action} of=${each.name} form=${forms.resume(each, mayAdopt)}>Resume<//>`
          : html`
            <${Action} of=${each.name} form=${forms.run(each)}>Run now<//>
            <${Action} of=${each.name} form=${forms.pause(each)}>Pause<//>`
      }
      <${Action} of=${each.name} form=${forms.policy(each)}>Change<//>
      <${Action} of=${each.name} form=${forms.remove(each)}>Delete<//>`,
  ),
];

export function Policies() {
  const { data } = usePoll(api.policies, [], SLOWLY);
  const columns = columnsFor(useActions().session.allowed.includes("adopt_backups"));
  return html`
    <${Card} title="Policies" aside=${html`<${Action} primary form=${forms.policy()}>Create policy<//>`}>
      <${Table} columns=${columns} rows=${data} id="name"
          empty="There is no policy. A policy takes recurring snapshots and backups of many volumes." />
    <//>`;
}
