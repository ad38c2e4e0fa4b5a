// The list of volumes. The metaserver searches and pages, so the browser holds one page at a time.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { count, counted } from "../format.js";
import { html, useState } from "../libraries.js";
import { usePoll } from "../poll.js";
import { searchLink, volumeLink } from "../route.js";
import { Problem } from "../widgets/indicators.js";
import { ioColumns } from "../widgets/io.js";
import { countColumn, nameColumn, sizeColumn, Table, textColumn } from "../widgets/layout.js";
import { Search } from "../widgets/search.js";
import * as forms from "./forms.js";
import { healthOf, stateOf, useConditions, usedText } from "./state.js";

/** @param {(volume: api.Answer) => api.Answer | undefined} conditionOf */
const columnsWith = (conditionOf) => [
  {
    title: "Name",
    kind: "name",
    sort: "name",
    cell: ({ name }) => html`<a href=${volumeLink(name)}>${name}</a>`,
  },
  { title: "Health", cell: (volume) => healthOf(conditionOf(volume)) },
  { title: "State", cell: (volume) => stateOf(volume, conditionOf(volume)) },
  { ...nameColumn("Claim", "claim"), sort: "claim" },
  { title: "Node", cell: (volume) => volume.nodes.join(", ") },
  { ...textColumn("Pool", "pool"), sort: "pool" },
  { ...sizeColumn("Size", "size_bytes"), sort: "size" },
  { title: "Used", kind: "number", cell: (volume) => usedText(conditionOf(volume)) },
  countColumn("Snapshots", "snapshot_count"),
];

/** @param {{search: string, pools: string[]}} props */
export function VolumeList({ search, pools }) {
  // `cursors` has the API's `after` of each page up to the one shown. A new search starts over.
  const [paging, setPaging] = useState({});
  const [order, setOrder] = useState({});
  const cursors = paging.search === search ? paging.cursors : [0];
  const after = cursors.at(-1);
  const load = async () => ({ ...(await api.volumes(search, after, order)), search, cursors });
  const { data: page, error } = usePoll(load, [search, after, order]);
  function onSort(chosen) {
    setOrder(chosen);
    setPaging({});
  }
  const ids = page?.volumes.map((volume) => volume.volume_id) ?? [];
  const rates = usePoll(() => api.ratesOf(ids), [ids.join()]).data;
  const conditions = useConditions(ids);
  const columns = [
    ...columnsWith((volume) => conditions?.get(volume.volume_id)),
    ...ioColumns((volume) => rates?.get(volume.volume_id)),
  ];
  const empty = page?.search ? `No volume matches "${page.search}".` : "There are no volumes here.";
  return html`
    <header>
      <h1>Volumes</h1>
      <${Action} primary form=${forms.create(pools)}>Create volume<//>
    </header>
    <${Problem} error=${error} />
    <div class="card">
      <header>
        <${Search} search=${search} linkOf=${searchLink}
            label="Search volumes" hint="Search by name, claim or node" />
        ${page && html`<${Pager} page=${page} onTurn=${setPaging} />`}
      </header>
      <${Table} columns=${columns} rows=${page?.volumes} id="volume_id" empty=${empty}
          onSort=${onSort} />
    </div>`;
}

/** @param {{page: api.Answer, onTurn: (paging: object) => void}} props */
function Pager({ page: { search, cursors, next, total }, onTurn }) {
  const pageCount = Math.max(cursors.length, Math.ceil(total / api.VOLUMES_PER_PAGE));
  const back = () => onTurn({ search, cursors: cursors.slice(0, -1) });
  const forward = () => onTurn({ search, cursors: [...cursors, next] });
  const turning = html`
    <span class="muted">· Page ${cursors.length} of ${count(pageCount)}</span>
    <button disabled=${cursors.length === 1} onClick=${back}>Previous</button>
    <button disabled=${next === null} onClick=${forward}>Next</button>`;
  return html`
    <nav class="row" aria-label="Pages" aria-live="polite">
      <span class="muted">${counted(total, "volume")}</span>${pageCount > 1 && turning}
    </nav>`;
}
