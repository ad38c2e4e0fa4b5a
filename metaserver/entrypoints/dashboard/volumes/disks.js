// The disks that hold a volume's replicas, with the space that it takes on each.

import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Badge } from "../widgets/indicators.js";
import { Card, Table, textColumn } from "../widgets/layout.js";

const INTERVAL_MS = 10_000;
const COLUMNS = [
  { title: "Disk", value: (disk) => disk.store_id, cell: (disk) => disk.store_id.slice(0, 8) },
  textColumn("Host", "server"),
  textColumn("Zone", "zone"),
  {
    ...textColumn("State", "state"),
    cell: ({ state }) => html`<${Badge} tone=${state === "up" ? "ok" : "error"}>${state}<//>`,
  },
  {
    title: "Holds",
    kind: "number",
    value: (disk) => disk.allocated_bytes ?? -1,
    cell: ({ allocated_bytes: bytes }) => (bytes === null ? "–" : size(bytes)),
  },
];

/** @param {{volume: api.Answer, status: api.Answer}} props */
export function Disks({ volume, status }) {
  const { data } = usePoll(() => api.usage(volume), [volume.name, volume.pool], {
    intervalMs: INTERVAL_MS,
  });
  const known = new Map(status.chunkservers.map((store) => [store.store_id, store]));
  const rows = data?.stores.map((store) => ({ ...known.get(store.store_id), ...store }));
  return html`
    <${Card} title="Disks">
      <div class="scrolling">
        <${Table} columns=${COLUMNS} rows=${rows} id="store_id" empty="No disk holds it." />
      </div>
    <//>`;
}
