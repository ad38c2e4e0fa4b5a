// A volume's backups, and those that are still being written. Listing a repository costs S3
// requests, so it happens only at first, when a backup ends, and when the user asks.

import * as api from "../api.js";
import { date, size } from "../format.js";
import { html, useState } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Badge, Problem } from "../widgets/indicators.js";
import { Card, Table } from "../widgets/layout.js";

const TONES = { complete: "ok", incomplete: "warn", damaged: "error" };

const COLUMNS = [
  { title: "Backup", kind: "name", cell: (backup) => backup.name },
  { title: "State", cell: ({ state }) => html`<${Badge} tone=${TONES[state]}>${state}<//>` },
  { title: "Taken", cell: (backup) => backup.taken_at_ms > 0 && date(backup.taken_at_ms) },
  { title: "Repository", kind: "name", cell: (backup) => backup.url },
  { title: "Data", kind: "number", cell: (backup) => size(backup.data_bytes) },
  { title: "Stored", kind: "number", cell: (backup) => size(backup.stored_bytes) },
];

/** @param {{name: string}} props */
export function Backups({ name }) {
  const transfers = usePoll(api.tasks).data?.transfers ?? [];
  const tasks = transfers.filter(
    (task) => task.kind === "backup" && task.name.startsWith(`${name}@`),
  );
  const endedAtMs = Math.max(0, ...tasks.map((task) => task.ended_at_ms));
  const [click, setClick] = useState(null);
  const { data, error } = usePoll(() => api.backups(name), [endedAtMs, click], { once: true });

  const rows = data?.backups.map((backup) => ({ ...backup, id: backup.url + backup.backup_id }));
  const table = html`
    <${Table} columns=${COLUMNS} rows=${rows} id="id"
        empty="The repositories that the cluster knows have no backup of this volume." />`;
  return html`
    <${Card} title="Backups" aside=${html`<button class="small" onClick=${setClick}>Refresh</button>`}>
      ${tasks.filter(({ state }) => state !== "done" && state !== "cancelled").map(unfinished)}
      ${data?.repositories.map((repository) => html`<${Problem} error=${repository.error} />`)}
      ${error ? html`<${Problem} error=${error} />` : table}
      ${data?.next && html`<p class="muted"><code>curve backup list</code> shows the rest.</p>`}
    <//>`;
}

/** @param {api.Answer} task */
function unfinished({ name, url, state, done_bytes, size_bytes, error, remedy }) {
  return html`
    <p><${Badge}>${state}<//> ${name} to ${url}</p>
    <progress aria-label="Backed up" value=${done_bytes} max=${size_bytes || 1} />
    <${Problem} error=${error && { message: error, remedy }} />`;
}
