// The list of volumes. The metaserver searches and pages, so the browser holds one page at a time.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { listLink, replaceLink, useKept, useWithoutGone, volumeLink } from "../route.js";
import { ioColumns } from "../widgets/io.js";
import { countColumn, nameColumn, sizeColumn, Table, textColumn } from "../widgets/layout.js";
import { usePages } from "../widgets/pager.js";
import { Search } from "../widgets/search.js";
import * as forms from "./forms.js";
import { useSelection } from "./selection.js";
import { HEALTH_WORDS, healthOf, stateOf, useConditions, usedText } from "./state.js";

const FILTERED_INTERVAL_MS = 10_000; // A health filter, and the order by use, look at every volume.

/** @param {api.Answer} volume The driver's labels are left to the volume's page. */
const labelsOf = ({ labels }) =>
  Object.entries(labels)
    .filter(([key]) => !/^(kubernetes\.claim|csi\.)/.test(key))
    .sort()
    .map((label) => html`<code>${label.join("=")}</code> ${" "}`);

/** @param {(volume: api.Answer) => api.Answer | undefined} conditionOf */
const columnsWith = (conditionOf) => [
  {
    title: "Name",
    kind: "name",
    sort: "name",
    cell: (each) => html`<a href=${volumeLink(each)}>${each.name}</a>`,
  },
  { title: "Health", cell: (volume) => healthOf(conditionOf(volume)) },
  { title: "State", cell: (volume) => stateOf(volume, conditionOf(volume)) },
  { ...nameColumn("Claim", "claim"), sort: "claim" },
  { title: "Labels", kind: "name", cell: labelsOf },
  { title: "Node", cell: (volume) => volume.nodes.join(", ") },
  { ...textColumn("Pool", "pool"), sort: "pool" },
  { ...sizeColumn("Size", "size_bytes"), sort: "size" },
  { title: "Used", kind: "number", sort: "used", cell: (each) => usedText(conditionOf(each)) },
  countColumn("Snapshots", "snapshot_count"),
];

/** @param {{search: string, health: string, pool: string, project: string, pools?: string[]}} props */
export function VolumeList({ search, health, pool, project, pools }) {
  const filters = { health, pool, project, search };
  const [order, setOrder] = useKept("order");
  const load = async (after) => ({
    ...(await api.volumes(filters, after, order)),
    empty: emptyText(search, health, pool, project),
  });
  const { page, pager, problem, isFilterGone } = usePages(
    load,
    [search, health, pool, project, order],
    health || order.sort === "used" ? { intervalMs: FILTERED_INTERVAL_MS } : {},
  );
  const selection = useSelection(page?.volumes);
  const ids = page?.volumes.map((volume) => volume.volume_id) ?? [];
  const rates = usePoll(() => api.ratesOf(ids), [ids.join()]).data;
  const conditions = useConditions(ids);
  const columns = [
    ...selection.columns,
    ...columnsWith((volume) => conditions?.get(volume.volume_id)),
    ...ioColumns((volume) => rates?.get(volume.volume_id)),
  ];
  const linkWith = (change) => listLink("volumes", { ...filters, ...change });
  useWithoutGone(isFilterGone, linkWith({ pool: "", project: "" }));
  const filter = (name) => (event) => replaceLink(linkWith({ [name]: event.target.value }));
  const poolNames = [...new Set([...(pools ?? []), pool])].filter(Boolean);
  const projectFilter = html`
    <select aria-label="Only one project" value=${project} onChange=${filter("project")}>
      <option value="">Any project</option>
      <option value=${project}>Project ${project}</option>
    </select>`;
  const table = html`
    <${Table} columns=${columns} rows=${page?.volumes} id="volume_id" empty=${page?.empty}
        sorting=${[order, setOrder]} />`;
  return html`
    <header>
      <h1>Volumes</h1>
      <div class="row">
        <${Action} form=${forms.importImage(pools)}>Import an image<//>
        <${Action} primary form=${forms.create(pools)}>Create volume<//>
      </div>
    </header>
    <div class="card">
      <header>
        <div class="row">
          <${Search} search=${search} linkOf=${(search) => linkWith({ search })}
              label="Search volumes" hint="Name, claim, node, or KEY=VALUE" />
          <select aria-label="Health" value=${health} onChange=${filter("health")}>
            <option value="">Any health</option>
            ${["not healthy", ...HEALTH_WORDS].map((word) => html`<option>${word}</option>`)}
          </select>
          <select aria-label="Only one pool" value=${pool} onChange=${filter("pool")}>
            <option value="">Any pool</option>
            ${poolNames.map((name) => html`<option>${name}</option>`)}
          </select>
          ${project && projectFilter}
        </div>
        ${pager}
      </header>
      ${problem ?? table}
      ${selection.bar}
    </div>`;
}

/** @type {(...filters: string[]) => string} */
function emptyText(...filters) {
  const wanted = filters.filter(Boolean).map((text) => `"${text}"`);
  return wanted.length
    ? `No volume matches ${wanted.join(" and ")}.`
    : "There are no volumes here.";
}
