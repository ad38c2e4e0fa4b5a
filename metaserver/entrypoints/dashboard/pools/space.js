// What takes the space of one pool: the largest parts first, and what deleting each would free.

import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { listLink, useWithoutGone, volumeLink } from "../route.js";
import { usedText } from "../volumes/state.js";
import { Card, Table } from "../widgets/layout.js";
import { useCursors } from "../widgets/pager.js";

const INTERVAL_MS = 10_000; // The chunkservers count all of the pool's data.

/** @param {api.Answer} part */
function nameOf(part) {
  if (["volume", "snapshots"].includes(part.kind) && part.name)
    return html`<a href=${volumeLink(part)}>${part.name}</a>`;
  if (["trash", "deleted volume"].includes(part.kind) && part.freed_bytes !== null)
    return html`<a href="#/trash">${part.name}</a>`;
  return part.name;
}

/** @param {api.Answer} part Its note has commands between backticks. */
const noteOf = ({ note }) =>
  note.split("`").map((text, index) => (index % 2 ? html`<code>${text}</code>` : text));

const COLUMNS = [
  { title: "Part", cell: (part) => part.kind },
  { title: "Name", kind: "name", cell: nameOf },
  { title: "Used", kind: "number", cell: (part) => size(part.used_bytes) },
  {
    title: "Deleting frees",
    kind: "number",
    cell: ({ freed_bytes }) => (freed_bytes === null ? "–" : size(freed_bytes)),
  },
  { title: "Note", kind: "name", cell: noteOf },
];

/** @param {{space: api.Answer}} props */
function Totals({ space }) {
  const kinds = Object.entries(space.bytes_by_kind).sort(([, a], [, b]) => b - a);
  const doubt = " Some copysets were not counted, so the named parts may be larger.";
  return html`
    <dl class="figures">
      <div><dt>Used</dt><dd>${usedText(space)}</dd></div>
      ${kinds.map(([kind, bytes]) => html`<div><dt>${kind}</dt><dd>${size(bytes)}</dd></div>`)}
    </dl>
    <p class="muted">One replica is counted.${space.is_estimate && doubt}</p>`;
}

/** @param {{name: string}} props */
export function PoolSpace({ name }) {
  const { cursor, buttons } = useCursors("parts", [name], 0);
  const load = async () => ({ ...(await api.poolSpace(name, cursor)), cursor });
  const { data, error } = usePoll(load, [cursor], { intervalMs: INTERVAL_MS });
  useWithoutGone(error?.status === 404, "#/pools");
  const rows = data?.parts.map((part, rank) => ({ ...part, rank }));
  const pages = html`
    <nav class="row" aria-label="Pages of parts">${buttons(data?.cursor === cursor && data.next)}</nav>`;
  return html`
    <header>
      <h1>Pool ${name}</h1>
      <a href=${listLink("volumes", { pool: name })}>Its volumes</a>
    </header>
    <${Card} title="Used space">${data && html`<${Totals} space=${data} />`}<//>
    <${Card} title="Largest parts" aside=${(cursor > 0 || data?.next) && pages}>
      <${Table} columns=${COLUMNS} rows=${rows} id="rank"
          empty=${data?.is_estimate ? "No part is known." : "Nothing takes space here."} />
    <//>`;
}
