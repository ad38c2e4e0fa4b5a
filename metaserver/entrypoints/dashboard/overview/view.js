// The view Overview: health, capacity, the cluster's live I/O and the volumes that cause it.

import * as api from "../api.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { volumeLink } from "../route.js";
import { IoPlots, ioColumns } from "../widgets/io.js";
import { Card, Table } from "../widgets/layout.js";
import { Capacity, Pools } from "./capacity.js";
import { Health } from "./health.js";

const BUSIEST_COLUMNS = [
  {
    title: "Volume",
    kind: "name",
    value: ({ name }) => name,
    // The id of a snapshot is not that of its volume, whose name may have passed to another one.
    cell: (each) =>
      each.name.includes("@") ? each.name : html`<a href=${volumeLink(each)}>${each.name}</a>`,
  },
  ...ioColumns((volume) => volume.rates),
];

/** @param {import("../app.js").ViewProps} props */
export function Overview({ status, health, isCurrent, activity, samples }) {
  const pools = usePoll(api.pools).data;
  return html`
    <h1>Overview</h1>
    <div class="columns">
      <${Health} status=${status} report=${health} isCurrent=${isCurrent} />
      <${Capacity} pools=${pools} status=${status} health=${health} />
    </div>
    <${IoPlots} samples=${samples} />
    <div class="columns">
      <${Card} title="Busiest volumes">
        <${Table} columns=${BUSIEST_COLUMNS} rows=${activity?.volumes} id="volume_id"
            empty="No volume has any I/O at present." />
      <//>
      <${Pools} pools=${pools} status=${status} health=${health} />
    </div>`;
}
