// The containers that all views are built from: cards, tables and lists of facts.

import { compareNames, count, date, size } from "../format.js";
import { html } from "../libraries.js";
import { useKept } from "../route.js";

/** @param {{title: string, aside?: unknown, children: unknown}} props */
export function Card({ title, aside, children }) {
  return html`
    <section class="card" aria-label=${title}>
      <header><h2>${title}</h2><div class="muted">${aside}</div></header>
      ${children}
    </section>`;
}

/**
 * @typedef {object} Column
 * @property {unknown} title
 * @property {(row: any) => unknown} cell
 * @property {"number" | "name" | "actions" | "tick"} [kind]
 * @property {(row: any) => string | number} [value] What the table sorts by.
 * @property {string} [sort] With `sorting`: the name by which the metaserver sorts.
 */
/** @typedef {{title: string, descending: boolean, sort?: string}} Order */

/** @type {(text: Function, kind?: string) => (title: string, field: string) => Column} */
const fieldColumn = (text, kind) => (title, field) => ({
  title,
  kind,
  value: (row) => row[field],
  cell: (row) => text(row[field]),
});
export const textColumn = fieldColumn(String);
export const nameColumn = fieldColumn(String, "name");
export const countColumn = fieldColumn(count, "number");
export const sizeColumn = fieldColumn(size, "number");
export const dateColumn = fieldColumn((atMs) => atMs > 0 && date(atMs));

/** @type {(buttons: (row: any) => unknown) => Column} */
export const actionColumn = (buttons) => ({
  title: "",
  kind: "actions",
  cell: (row) => html`<div class="row">${buttons(row)}</div>`,
});

/**
 * @param {object} props
 * @param {Column[]} props.columns
 * @param {object[]} [props.rows] Undefined until the first answer.
 * @param {string} props.id Identifies a row, so that the focus stays in it when rows move.
 * @param {unknown} props.empty Shown in place of a table without rows.
 * @param {[Order, (order: Order) => void]} [props.sorting] For a list with pages, which is sorted as a whole.
 */
export function Table({ columns, rows, id, empty, sorting }) {
  const own = useKept(`order by ${id}`);
  const [order, setOrder] = sorting ?? own;
  if (!rows?.length) return html`<p class="empty">${rows ? empty : "Loading…"}</p>`;
  function head({ title, kind, value, sort }) {
    if (!(sorting ? sort : value)) return html`<th scope="col" class=${kind}>${title}</th>`;
    const isChosen = order.title === title;
    const next = { title, sort, descending: isChosen && !order.descending };
    const choose = () => setOrder(next);
    const direction = order.descending ? "descending" : "ascending";
    return html`
      <th scope="col" class=${kind} aria-sort=${isChosen ? direction : null}>
        <button aria-label="Sort by ${title}" onClick=${choose}>${title}</button>
      </th>`;
  }
  const shown = sorting ? rows : sorted(rows, columns, order);
  const cells = (row) =>
    columns.map(({ title, cell, kind }) => {
      const label = typeof title === "string" && title ? title : null; // for a narrow window
      return html`<td class=${kind} data-label=${label}>${cell(row)}</td>`;
    });
  return html`
    <div class="table">
      <table>
        <thead><tr>${columns.map(head)}</tr></thead>
        <tbody>${shown.map((row) => html`<tr key=${row[id]}>${cells(row)}</tr>`)}</tbody>
      </table>
    </div>`;
}

/** @type {(rows: object[], columns: Column[], order: Order) => object[]} */
export function sorted(rows, columns, order) {
  const value = columns.find(({ title }) => title === order.title)?.value;
  const sign = order.descending ? -1 : 1;
  return value ? rows.toSorted((a, b) => sign * compare(value(a), value(b))) : rows;
}

/** @type {(first: string | number, second: string | number) => number} */
const compare = (first, second) =>
  typeof first === "number" ? first - second : compareNames(first, second);

/** @param {{facts: Record<string, unknown>}} props A fact that is null is left out. */
export function Facts({ facts }) {
  const known = Object.entries(facts).filter(([, value]) => value !== null);
  return html`
    <dl class="facts">${known.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}
