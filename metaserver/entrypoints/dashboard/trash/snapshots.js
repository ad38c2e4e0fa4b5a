// The snapshots that have outlived their volumes. They keep those volumes' data, and its space.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useKept } from "../route.js";
import * as forms from "../volumes/forms.js";
import {
  actionColumn,
  Card,
  dateColumn,
  nameColumn,
  sizeColumn,
  Table,
  textColumn,
} from "../widgets/layout.js";
import { useCursors } from "../widgets/pager.js";

const INTERVAL_MS = 10_000; // The metaserver looks at every snapshot.
const COLUMNS = [
  { ...nameColumn("Snapshot", "name"), sort: "name" },
  { title: "Volume id", kind: "number", cell: ({ volume_id }) => volume_id },
  { ...textColumn("Pool", "pool"), sort: "pool" },
  { ...sizeColumn("Size", "size_bytes"), sort: "size" },
  { ...dateColumn("Taken", "created_at_ms"), sort: "taken" },
  actionColumn((snapshot) => {
    const target = { name: snapshot.name, id: snapshot.snapshot_id };
    return html`
      <${Action} of=${target.name} form=${forms.clone(target)}>Clone<//>
      <${Action} of=${target.name} form=${forms.deleteSnapshot(target)}>Delete<//>`;
  }),
];

export function LeftSnapshots() {
  const [order, setOrder] = useKept("order of snapshots");
  const { question, cursor, buttons } = useCursors("snapshots", [order], 0);
  const load = async () => ({ ...(await api.snapshotsOfDeleted(cursor, order)), question, cursor });
  const { data } = usePoll(load, [question, cursor], { intervalMs: INTERVAL_MS });
  const pages = html`
    <nav class="row" aria-label="Pages of snapshots">${buttons(data?.question === question && data.cursor === cursor && data.next)}</nav>`;
  return html`
    <${Card} title="Snapshots of deleted volumes" aside=${(cursor > 0 || data?.next) && pages}>
      <${Table} columns=${COLUMNS} rows=${data?.snapshots} id="snapshot_id" sorting=${[order, setOrder]}
          empty="No ${cursor ? "further " : ""}snapshot keeps the data of a deleted volume." />
    <//>`;
}
