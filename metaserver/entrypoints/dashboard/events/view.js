// The Events view: who changed what, what was refused, and what the cluster decided and why.

import * as api from "../api.js";
import { moment } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { eventsLink, replaceLink } from "../route.js";
import { Badge } from "../widgets/indicators.js";
import { Table } from "../widgets/layout.js";
import { useCursors } from "../widgets/pager.js";
import { Search } from "../widgets/search.js";

const KINDS = { "": "All kinds", change: "Changes", refusal: "Refusals", decision: "Decisions" };

const twoLines = (first, second) => html`${first}<div class="muted">${second}</div>`;
const origin = ({ key, address }) => (key ? `key ${key}, ${address}` : address);

const COLUMNS = [
  { title: "Time", cell: (event) => moment(event.at_ms) },
  {
    title: "Who",
    kind: "name",
    cell: (event) => twoLines(event.actor || "the cluster", origin(event)),
  },
  {
    title: "Action",
    cell: ({ action, kind }) =>
      html`${action} ${kind === "refusal" && html`<${Badge} tone="warn">refused<//>`}`,
  },
  { title: "Subject", kind: "name", cell: (event) => event.subject },
  { title: "Details", kind: "name", cell: (event) => twoLines(event.detail, event.reason) },
];

/** @param {import("../app.js").ViewProps} props */
export function Events({ query }) {
  const [search, kind] = [query.get("search") ?? "", query.get("kind") ?? ""];
  const { question, cursor: after, buttons } = useCursors("events", [search, kind], 0);
  const { data: page } = usePoll(() => api.events(search, kind, after), [question, after]);
  const choose = ({ target }) => replaceLink(eventsLink(search, target.value));
  const option = ([value, title]) => html`<option value=${value}>${title}</option>`;
  return html`
    <header><h1>Events</h1></header>
    <div class="card">
      <header>
        <${Search} search=${search} linkOf=${(text) => eventsLink(text, kind)}
            label="Search events" hint="Search by user, action or name" />
        <nav class="row" aria-label="Pages">
          <select aria-label="Kind" value=${kind} onChange=${choose}>
            ${Object.entries(KINDS).map(option)}
          </select>
          ${buttons(page?.next !== after && page?.next, ["Newer", "Older"])}
        </nav>
      </header>
      <${Table} columns=${COLUMNS} rows=${page?.events} id="event_id" empty="No event matches." />
    </div>`;
}
