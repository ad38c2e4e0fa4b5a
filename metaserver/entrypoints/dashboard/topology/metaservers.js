// The metaservers, with their parts in the Raft group.

import * as api from "../api.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Badge } from "../widgets/indicators.js";
import { Card, Table, textColumn } from "../widgets/layout.js";

const COLUMNS = [
  textColumn("Address", "grpc_address"),
  { ...textColumn("Role", "state"), cell: (each) => (each.is_leader ? "leader" : each.state) },
  {
    title: "Process",
    value: (each) => Number(each.is_up),
    cell: ({ is_up }) =>
      html`<${Badge} tone=${is_up ? "ok" : "error"}>${is_up ? "up" : "down"}<//>`,
  },
  textColumn("Node id", "node_id"),
];

export function Metaservers() {
  const { data } = usePoll(api.metaservers);
  return html`
    <${Card} title="Metaservers">
      <${Table} columns=${COLUMNS} rows=${data} id="node_id" empty="There is none." />
    <//>`;
}
