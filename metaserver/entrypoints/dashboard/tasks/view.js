// The view Tasks: backups, loads and moves of volumes with their progress, and the replicas that
// are moving.

import * as api from "../api.js";
import { html } from "../libraries.js";
import { Recovery } from "../topology/recovery.js";
import { actionColumn, dateColumn, nameColumn, textColumn } from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";
import * as parts from "./parts.js";

const COLUMNS = [
  textColumn("Task", "task_id"),
  textColumn("Kind", "kind"),
  nameColumn("Of", "name"),
  nameColumn("To or from", "url"),
  { ...nameColumn("State", "state"), cell: parts.state },
  dateColumn("Started", "started_at_ms"),
  {
    title: "Progress",
    value: (task) => task.done_bytes / (task.size_bytes || 1),
    cell: parts.progress,
  },
  actionColumn(parts.buttons),
];

const newestFirst = async () => (await api.transfers()).reverse();

/** @param {import("../app.js").ViewProps} props */
export const Tasks = ({ status }) => html`
  <${Listing} title="Tasks" load=${newestFirst} columns=${COLUMNS} id="task_id"
      empty="There has been no backup, load or move of a volume lately." />
  <${Recovery} status=${status} />`;
