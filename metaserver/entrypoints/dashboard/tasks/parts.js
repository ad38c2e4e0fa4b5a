// The state, progress and buttons of one task, for the list of tasks and for a volume's page.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { s3Fields } from "../repositories/field.js";
import { State } from "../widgets/indicators.js";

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

/** @param {api.Answer} task The `url` of a move is "pool NAME". */
export const cancelledText = ({ task_id, kind, name, url }) =>
  kind === "move"
    ? `Cancelled the move of ${name} to ${url}.`
    : `Cancelled task ${task_id}, the ${kind === "flatten" ? "flattening" : "backup"} of ${name || "the metadata"}.`;

/** @type {(task: api.Answer) => Form} */
const cancel = ({ task_id, kind, name, url }) => ({
  needs: "cancel_task",
  title: `Cancel task ${task_id}`,
  explanation:
    {
      move: `${name} stays in its pool with all its data, and the copy in ${url} is deleted. If the VolumeAttributesClass of a claim names that pool, Kubernetes starts the move again.`,
      flatten: `${name} stays a clone of ${url} with all its data. What was copied keeps its space.`,
    }[String(kind)] ?? "What it has stored stays as an incomplete backup, which can be resumed.",
  verb: "Cancel the task",
  dismissal: "Keep the task",
  async submit() {
    await api.cancelTask(task_id);
    return cancelledText({ task_id, kind, name, url });
  },
});

/** @param {api.Answer} task A load ends only with its volume. */
export function buttons(task) {
  const of = `task ${task.task_id}`;
  if (["done", "cancelled"].includes(task.state)) return null;
  return html`
    ${task.error && task.kind !== "flatten" && html`<${Action} of=${of} form=${retry(task)}>Retry<//>`}
    ${task.kind !== "load" && html`<${Action} of=${of} form=${cancel(task)}>Cancel<//>`}`;
}

/** @param {api.Answer} task */
export function state({ state, error, remedy, throttling }) {
  const why = `${error} ${remedy} ${throttling}`.trim();
  return html`<${State} tone=${throttling ? "warn" : TONES[state]} state=${state} why=${why} />`;
}

/** @param {api.Answer} task */
export const progress = ({ done_bytes, size_bytes }) => html`
  <progress aria-label="Done" value=${done_bytes} max=${size_bytes || 1} />
  <p class="muted">${size(done_bytes)} of ${size(size_bytes)}</p>`;
