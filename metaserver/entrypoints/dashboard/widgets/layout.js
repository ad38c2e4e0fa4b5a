// The containers that all views are built from: cards, tables and lists of facts.

import { html } from "../libraries.js";

/** @param {{title: string, aside?: unknown, children: unknown}} props */
export function Card({ title, aside, children }) {
  return html`
    <section class="card" aria-label=${title}>
      <header><h2>${title}</h2><div class="muted">${aside}</div></header>
      ${children}
    </section>`;
}

/**
 * @template Row
 * @param {object} props
 * @param {{title: string, cell: (row: Row) => unknown, kind?: "number" | "name"}[]} props.columns
 * @param {Row[]} [props.rows] Undefined until the first answer.
 * @param {keyof Row} props.id Identifies a row, so that the focus stays in it when rows move.
 * @param {unknown} props.empty Shown in place of a table without rows.
 */
export function Table({ columns, rows, id, empty }) {
  if (!rows?.length) return html`<p class="empty">${rows ? empty : "Loading…"}</p>`;
  const heads = columns.map(({ title, kind }) => html`<th scope="col" class=${kind}>${title}</th>`);
  const cells = (row) => columns.map(({ cell, kind }) => html`<td class=${kind}>${cell(row)}</td>`);
  return html`
    <div class="table">
      <table>
        <thead><tr>${heads}</tr></thead>
        <tbody>${rows.map((row) => html`<tr key=${row[id]}>${cells(row)}</tr>`)}</tbody>
      </table>
    </div>`;
}

/** @param {{facts: Record<string, unknown>}} props A fact that is null is left out. */
export function Facts({ facts }) {
  const known = Object.entries(facts).filter(([, value]) => value !== null);
  return html`
    <dl class="facts">${known.map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}
