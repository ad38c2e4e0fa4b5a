// The backups of one volume or of all, and those that are still being written. Listing a repository
// costs S3 requests, so it happens only at first, when a backup ends, after a click, and after a failure.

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
import { useCursors } from "../widgets/pager.js";
import * as forms from "./forms.js";

const TASKS_MAX = 5;
const UNTIL_READ = {
  until: ({ repositories }) => !repositories.some(({ error }) => error?.kind === "unavailable"),
  intervalMs: 10_000,
};
const TONES = { complete: "ok", incomplete: "warn", damaged: "error" };

const COLUMNS = [
  {
    ...nameColumn("Backup", "name"),
    cell: ({ name, renamed_to }) =>
      html`${name}${renamed_to && html` <span class="muted">(volume is now ${renamed_to})</span>`}`,
  },
  {
    ...textColumn("State", "state"),
    cell: ({ state }) => html`<${Badge} tone=${TONES[state]}>${state}<//>`,
  },
  dateColumn("Taken", "taken_at_ms"),
  nameColumn("Repository", "url"),
  sizeColumn("Data", "data_bytes"),
  sizeColumn("Stored", "stored_bytes"),
];

/** @param {{volume?: api.Answer, search?: string, repository?: Record<string, string>, children?: unknown}} props */
export function Backups({ volume, search = "", repository, children }) {
  const { volume_id = 0 } = volume ?? {};
  const transfers = usePoll(() => api.transfers(volume_id), [volume_id]).data ?? [];
  const tasks = transfers.filter(
    ({ kind, name }) => kind === "backup" && name.toLowerCase().includes(search.toLowerCase()),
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
  const {
    question,
    cursor,
    buttons: turning,
  } = useCursors("backups", [volume_id, search, repository?.url], "");
  async function load(outdated) {
    const page = await api.backups({ volume_id, search, cursor }, repository, outdated);
    const which = volume ? " of this volume" : search && ` that matches "${search}"`;
    return { ...page, question, cursor, which };
  }
  const { data } = usePoll(load, [endedAtMs, click, question, cursor], UNTIL_READ);
  const following = data?.question === question && data.cursor === cursor && data.next_cursor;
  const pages = html`<nav class="row" aria-label="Pages of backups">${turning(following)}</nav>`;

  const isPartial = data?.repositories.some(({ error }) => error);
  const rows = data?.backups.map((backup) => ({ ...backup, id: backup.url + backup.backup_id }));
  const verb = isPartial ? "can read" : "knows";
  const subject = repository ? "It has" : `The repositories that the cluster ${verb} have`;
  const table = html`
    <${Table} columns=${[...COLUMNS, actionColumn(buttons)]} rows=${rows} id="id"
        empty="${subject} no backup${data?.which}." />`;
  return html`
    <${Card} title="Backups" aside=${html`<button class="small" onClick=${setClick}>Refresh</button>`}>
      ${children}
      ${open.slice(0, TASKS_MAX).map(unfinished)}
      ${open.length > TASKS_MAX && html`<a href="#/tasks">${open.length} backups are unfinished.</a>`}
      ${data?.repositories.map((searched) => html`<${Problem} error=${searched.error} />`)}
      ${table}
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
