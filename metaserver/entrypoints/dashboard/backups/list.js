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

const TASKS_MAX = 5;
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

/** @param {{name?: string, repository?: Record<string, string>, children?: unknown}} props */
export function Backups({ name = "", repository, children }) {
  const transfers = usePoll(() => api.transfers(name), [name]).data ?? [];
  const tasks = transfers.filter(
    (task) => task.kind === "backup" && task.name.startsWith(name && `${name}@`),
  );
  const restore = (backup) =>
    html`<${Action} of=${backup.name} form=${forms.restore(backup, repository)}>Restore<//>`;
  const buttons = (backup) => html`
    ${backup.state === "complete" && restore(backup)}
    <${Action} of="backup ${backup.name}" form=${forms.remove(backup, repository)}>Delete<//>`;
  const open = tasks.filter(({ state }) => state !== "done" && state !== "cancelled");
  // While a policy works through many volumes, the list waits until the queue is short.
  const endedAtMs =
    open.length > TASKS_MAX ? 0 : Math.max(0, ...tasks.map((task) => task.ended_at_ms));
  const [click, setClick] = useState(null);
  // `cursors` has the API's `cursor` of each page up to the one shown. A new name starts over.
  const [paging, setPaging] = useState({});
  const cursors = paging.name === name ? paging.cursors : [""];
  const cursor = cursors.at(-1);
  const load = async () => ({ ...(await api.backups(name, repository, cursor)), name, cursor });
  const { data, error } = usePoll(load, [endedAtMs, click, name, cursor], { once: true });
  const following = data?.name === name && data.cursor === cursor && data.next_cursor;
  const turnTo = (cursors) => () => setPaging({ name, cursors });
  const pages = html`
    <nav class="row" aria-label="Pages of backups">
      <button disabled=${!cursor} onClick=${turnTo(cursors.slice(0, -1))}>Previous</button>
      <button disabled=${!following} onClick=${turnTo([...cursors, following])}>Next</button>
    </nav>`;

  const rows = data?.backups.map((backup) => ({ ...backup, id: backup.url + backup.backup_id }));
  const table = html`
    <${Table} columns=${[...COLUMNS, actionColumn(buttons)]} rows=${rows} id="id"
        empty="${repository ? "It has" : "The repositories that the cluster knows have"} no backup${name && ` of ${name}`}." />`;
  return html`
    <${Card} title="Backups" aside=${html`<button class="small" onClick=${setClick}>Refresh</button>`}>
      ${children}
      ${open.slice(0, TASKS_MAX).map(unfinished)}
      ${open.length > TASKS_MAX && html`<a href="#/tasks">${open.length} backups are unfinished.</a>`}
      ${data?.repositories.map((searched) => html`<${Problem} error=${searched.error} />`)}
      ${error ? html`<${Problem} error=${error} />` : table}
      ${(cursor || data?.next_cursor) && pages}
    <//>`;
}

/** @param {api.Answer} task */
function unfinished({ name, url, state, done_bytes, size_bytes, error, remedy }) {
  return html`
    <p><${Badge}>${state}<//> ${name} to ${url}</p>
    <progress aria-label="Backed up" value=${done_bytes} max=${size_bytes || 1} />
    <${Problem} error=${error && { message: error, remedy }} />`;
}
