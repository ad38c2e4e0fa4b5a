// A view that is one table of everything that a request returns.

import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Table } from "./layout.js";

/**
 * @param {{title: string, load: () => Promise<object[]>, children?: unknown}} props
 * The children are buttons. All other properties go to the table.
 */
export function Listing({ title, load, children, ...table }) {
  const { data } = usePoll(load);
  return html`
    <header><h1>${title}</h1><div class="row">${children}</div></header>
    <div class="card"><${Table} rows=${data} ...${table} /></div>`;
}
