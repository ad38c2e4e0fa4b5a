// The backups of one volume or of all, and those that are still being written. Listing a repository
// costs S3 requests, so it happens only at first, when a backup ends, and after a click.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { html, useState } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Badge, Problem } from "../widgets/indicators.js";
import {
  actionColumn,
  Card,
  dateColumn,
  nameColumn,
  sizeColumn,
  Table,
  textColumn,
} from "../widgets/layout.js";
import * as forms from "./forms.js";

const TONES = { complete: "ok", incomplete: "warn", damaged: "error" };

const COLUMNS = [
  nameColumn("Backup", "name"),
  {
    ...textColumn("State", "state"),
    cell: ({ state }) => html`<${Badge} tone=${TONES[state]}>${state}<//>`,
  },
  dateColumn("Taken", "taken_at_ms"),
  nameColumn("Repository", "url"),
  sizeColumn("Data", "data_bytes"),
  sizeColumn("Stored", "stored_bytes"),
];

/** @param {{name?: string, repository?: Record<string, string>}} props */
export function Backups({ name = "", repository }) {
  const transfers = usePoll(api.transfers).data ?? [];
  const tasks = transfers.filter(
    (task) => task.kind === "backup" && task.name.startsWith(name && `${name}@`),
  );
  const restore = (backup) =>
    backup.state === "complete" &&
    html`<${Action} of=${backup.name} form=${forms.restore(backup, repository)}>Restore<//>`;
  const endedAtMs = Math.max(0, ...tasks.map((task) => task.ended_at_ms));
  const [click, setClick] = useState(null);
  const load = () => api.backups(name, repository);
  const { data, error } = usePoll(load, [endedAtMs, click, repository], { once: true });

  const rows = data?.backups.map((backup) => ({ ...backup, id: backup.url + backup.backup_id }));
  const table = html`
    <${Table} columns=${[...COLUMNS, actionColumn(restore)]} rows=${rows} id="id"
        empty=${repository ? "It has no backup." : "The repositories that the cluster knows have no backup."} />`;
  return html`
    <${Card} title="Backups" aside=${html`<button class="small" onClick=${setClick}>Refresh</button>`}>
      ${tasks.filter(({ state }) => state !== "done" && state !== "cancelled").map(unfinished)}
      ${data?.repositories.map((searched) => html`<${Problem} error=${searched.error} />`)}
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
