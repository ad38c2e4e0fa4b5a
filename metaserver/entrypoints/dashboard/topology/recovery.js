// The replicas that are moving between disks, with their progress and with what holds them up.

import * as api from "../api.js";
import { count, counted, duration, size, throughput } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Remedy } from "../widgets/indicators.js";
import { Card, Table, textColumn } from "../widgets/layout.js";

const STEPS = {
  demote: "Going on without the replica",
  join: "Adding the replica",
  fill: "Backfilling",
  remove: "Removing the old replica",
  cancel: "Cancelling",
};

const COLUMNS = [
  textColumn("Copyset", "copyset"),
  textColumn("From", "source_address"),
  textColumn("To", "target_address"),
  { title: "Reason", cell: (task) => html`<span title=${task.why}>${task.reason}</span>` },
  {
    title: "Step",
    cell: (task) => STEPS[task.step] + (task.waits_for && ` (${task.waits_for})`),
  },
  {
    title: "Progress",
    cell: (task) => html`
      <progress aria-label="Copied" value=${task.done_bytes} max=${task.size_bytes || 1} />`,
  },
  {
    title: "Copied",
    kind: "number",
    cell: (task) =>
      size(task.done_bytes) + (task.reason === "return" ? "" : ` of ${size(task.size_bytes)}`),
  },
];

/** @param {{status: api.Answer}} props */
export function Recovery({ status }) {
  const { recovery, copysets_degraded: degraded, copysets_at_risk: atRisk } = status;
  const idle = html`<p class="muted">No replica is moving.</p>`;
  return html`
    <${Card} title="Recovery" aside="${counted(degraded, "copyset")} degraded · ${atRisk} at risk">
      ${recovery.running || recovery.queued ? html`<${Moves} ...${recovery} />` : idle}
      ${recovery.notes.map((note) => html`<${Remedy} text=${note} />`)}
    <//>`;
}

/** @param {api.Answer} recovery */
function Moves(recovery) {
  const { data } = usePoll(api.tasks);
  const { running, queued, left_bytes, bytes_per_second, seconds_left } =
    data?.progress ?? recovery;
  return html`
    <dl class="figures">
      <div><dt>Replicas moving</dt><dd>${count(running)}</dd></div>
      <div><dt>Waiting</dt><dd>${count(queued)}</dd></div>
      <div><dt>Left to copy</dt><dd>${size(left_bytes)}</dd></div>
      <div><dt>Rate</dt><dd>${throughput(bytes_per_second)}</dd></div>
      <div><dt>Time left</dt><dd>${seconds_left === null ? "–" : duration(seconds_left)}</dd></div>
    </dl>
    <div class="moves">
      <${Table} columns=${COLUMNS} rows=${data?.running} id="task_id" empty="No move is running." />
    </div>`;
}
