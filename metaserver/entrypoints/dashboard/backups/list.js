// The backups of one volume or of all, and those that are still being written. Listing a repository
// costs S3 requests, so it happens only at first, when a backup ends, after a click, and after a failure.
// Only a backup's manifest has its time and sizes, so a sorted list reads all pages, once.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { count } from "../format.js";
import { html, useLayoutEffect, useState } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useKept } from "../route.js";
import { Badge, Problem } from "../widgets/indicators.js";
import {
  actionColumn,
  Card,
  dateColumn,
  nameColumn,
  sizeColumn,
  sorted,
  Table,
  textColumn,
} from "../widgets/layout.js";
import { useCursors } from "../widgets/pager.js";
import * as forms from "./forms.js";

const TASKS_MAX = 5;
const SORTED_MAX = 1000;
const TOO_MANY = {
  message: `A list of more than ${count(SORTED_MAX)} backups cannot be sorted.`,
  remedy: "Narrow it with a search, or open one repository or volume.",
};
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
].map((column) => ({ ...column, sort: column.title }));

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
  const [order, setOrder] = useKept("order of backups");
  const [unsortable, setUnsortable] = useState(null);
  const filters = [volume_id, search, repository?.url];
  const isSorted = Boolean(order.sort);
  const question = JSON.stringify([...filters, isSorted]);
  // In a sorted list, a page's place is the position of its first row.
  const { cursor: place, buttons: turning } = useCursors("backups", [...filters, order], "");
  const cursor = isSorted ? "" : place;
  async function load(outdated) {
    const countMax = isSorted ? SORTED_MAX : api.BACKUPS_PER_PAGE;
    const page = await api.backups({ volume_id, search, cursor }, repository, outdated, countMax);
    const which = volume ? " of this volume" : search && ` that matches "${search}"`;
    return { ...page, question, cursor, which, isWhole: isSorted && !page.next_cursor };
  }
  const { data } = usePoll(load, [endedAtMs, click, question, cursor], UNTIL_READ);
  const isCurrent = data?.question === question && data.cursor === cursor;
  useLayoutEffect(() => {
    if (!isSorted || !isCurrent || data.isWhole) return;
    setUnsortable(filters.join());
    setOrder({});
  }, [data]);
  const all = data?.backups.map((backup) => ({ ...backup, id: backup.url + backup.backup_id }));
  const start = isSorted ? Number(place) : 0;
  const end = start + api.BACKUPS_PER_PAGE;
  const isAwaited = !data || (isSorted && !data.isWhole);
  const rows = isAwaited ? undefined : sorted(all, COLUMNS, order).slice(start, end);
  const next = isSorted ? all?.length > end && end : data?.next_cursor;
  const following = isCurrent && next;
  const pages = html`<nav class="row" aria-label="Pages of backups">${turning(following)}</nav>`;

  const isPartial = data?.repositories.some(({ error }) => error);
  const isBarred = data?.repositories.some(({ error }) => error?.kind === "forbidden");
  const verb = isPartial ? "can read" : "knows";
  const subject = repository ? "It has" : `The repositories that the cluster ${verb} have`;
  const empty = isBarred
    ? "Your key can list none of these backups."
    : `${subject} no backup${data?.which}.`;
  const table = html`
    <${Table} columns=${[...COLUMNS, actionColumn(buttons)]} rows=${rows} id="id"
        empty=${empty} sorting=${[order, setOrder]} />`;
  return html`
    <${Card} title="Backups" aside=${html`<button class="small" onClick=${setClick}>Refresh</button>`}>
      ${children}
      ${open.slice(0, TASKS_MAX).map(unfinished)}
      ${open.length > TASKS_MAX && html`<a href="#/tasks">${open.length} backups are unfinished.</a>`}
      ${data?.repositories.map((searched) => html`<${Problem} error=${searched.error} />`)}
      <${Problem} error=${unsortable === filters.join() && TOO_MANY} />
      ${table}
      ${(place || next) && pages}
    <//>`;
}

/** @param {api.Answer} task */
function unfinished({ name, url, state, done_bytes, size_bytes, error, remedy }) {
  return html`
    <p><${Badge}>${state}<//> ${name} to ${url}</p>
    <progress aria-label="Backed up" value=${done_bytes} max=${size_bytes || 1} />
    <${Problem} error=${error && { message: error, remedy }} />`;
}
