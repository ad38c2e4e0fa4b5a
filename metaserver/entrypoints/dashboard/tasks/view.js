// The view Tasks: backups and loads with their progress, and the replicas that are moving.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { s3Fields } from "../repositories/field.js";
import { Recovery } from "../topology/recovery.js";
import { State } from "../widgets/indicators.js";
import { actionColumn, dateColumn, nameColumn, textColumn } from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const TONES = { done: "ok", waiting: "warn", failed: "error" };

/** @type {(task: api.Answer) => Form} */
const retry = ({ task_id, name, url }) => ({
  needs: "retry_task",
  title: `Retry task ${task_id}`,
  explanation: `The task for ${name} goes on where it stopped.`,
  fields: url.startsWith("s3://") && s3Fields(),
  verb: "Retry",
  async submit(s3) {
    await api.retryTask(task_id, s3);
    return `Task ${task_id} goes on.`;
  },
});

/** @type {(task: api.Answer) => Form} */
const cancel = ({ task_id }) => ({
  needs: "cancel_task",
  title: `Cancel task ${task_id}`,
  explanation: "What it has stored stays as an incomplete backup, which can be resumed.",
  verb: "Cancel the task",
  async submit() {
    await api.cancelTask(task_id);
    return `Cancelled task ${task_id}.`;
  },
});

/** @param {api.Answer} task A load ends only with its volume. */
function buttons(task) {
  const of = `task ${task.task_id}`;
  if (["done", "cancelled"].includes(task.state)) return null;
  return html`
    ${task.error && html`<${Action} of=${of} form=${retry(task)}>Retry<//>`}
    ${task.kind !== "load" && html`<${Action} of=${of} form=${cancel(task)}>Cancel<//>`}`;
}

const COLUMNS = [
  textColumn("Task", "task_id"),
  textColumn("Kind", "kind"),
  nameColumn("Of", "name"),
  nameColumn("To or from", "url"),
  {
    ...nameColumn("State", "state"),
    cell: ({ state, error, remedy }) =>
      html`<${State} tone=${TONES[state]} state=${state} why=${`${error} ${remedy}`.trim()} />`,
  },
  dateColumn("Started", "started_at_ms"),
  {
    title: "Progress",
    value: (task) => task.done_bytes / (task.size_bytes || 1),
    cell: ({ done_bytes, size_bytes }) => html`
      <progress aria-label="Done" value=${done_bytes} max=${size_bytes || 1} />
      <p class="muted">${size(done_bytes)} of ${size(size_bytes)}</p>`,
  },
  actionColumn(buttons),
];

const newestFirst = async () => (await api.transfers()).reverse();

/** @param {import("../app.js").ViewProps} props */
export const Tasks = ({ status }) => html`
  <${Listing} title="Tasks" load=${newestFirst} columns=${COLUMNS} id="task_id"
      empty="There has been no backup or load lately." />
  <${Recovery} status=${status} />`;
