// The view Mirrors: the lag of each, and the steps of a drill and of a switch.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { duration, interval, moment } from "../format.js";
import { html } from "../libraries.js";
import { RepositoryField } from "../repositories/field.js";
import { Choice } from "../widgets/dialog.js";
import { Remedy, State } from "../widgets/indicators.js";
import { actionColumn, countColumn, nameColumn, textColumn } from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const TONES = { ok: "ok", lagging: "warn", incomplete: "warn", unknown: "warn" };

const sentences = (texts) => texts.map((text) => html`<${Remedy} text=${text} />`);

/** @type {(mirror: api.Answer) => Form} */
const drill = ({ name, mirror_id }) => ({
  needs: "drill_mirror",
  title: `Drill with ${name}`,
  explanation: "This clones its volumes as of the last complete round. Mirroring goes on.",
  verb: "Clone",
  submit: async () =>
    `Created ${(await api.mirror({ name, mirror_id }, "drill")).names.join(", ")}.`,
});

/** @type {(mirror: api.Answer) => Form} */
const demote = ({ name, mirror_id }) => ({
  needs: "demote_mirror",
  title: `Demote ${name}`,
  explanation: "This bars its volumes and sends a final round. Then promote the other cluster.",
  confirmation: name,
  verb: "Demote",
  async submit() {
    await api.mirror({ name, mirror_id }, "demote");
    return `${name} sends its final round.`;
  },
});

/** @type {(mirror: api.Answer) => Form} */
const promote = ({ name, mirror_id, round_at_ms, missing }) => ({
  needs: "promote_mirror",
  title: `Promote ${name}`,
  explanation: "This makes its volumes writable, once the other cluster has been demoted.",
  fields: html`
    ${missing.length > 0 && html`<div class="problem warn">${sentences(missing)}</div>`}
    <${Choice} name="force"
        label="The other cluster is lost. Take the newest complete round within reach, and go on without later writes. ${round_at_ms ? `This cluster has the data of ${moment(round_at_ms)}.` : ""}" />`,
  confirmation: name,
  verb: "Promote",
  isLasting: true,
  async submit({ force }) {
    const took = await api.mirror({ name, mirror_id }, "promote", { force: Boolean(force) });
    if (took.role === "primary") {
      return `${name} is the primary. It took round ${took.round}, with the data of ${moment(took.round_at_ms)}.`;
    }
    throw new api.ApiError(0, {
      message: "The final round is still being applied.",
      remedy: "Promote again in a moment.",
    });
  },
});

/** @type {(mirror: api.Answer) => Form} */
const resync = ({ name, mirror_id }) => ({
  needs: "resync_mirror",
  title: `Resync ${name}`,
  explanation: "This cluster keeps its present data in snapshots, and follows the other one.",
  confirmation: name,
  verb: "Resync",
  async submit() {
    await api.mirror({ name, mirror_id }, "resync");
    return `${name} follows the other cluster.`;
  },
});

/** @type {(mirror: api.Answer) => Form} */
const move = ({ name, mirror_id, url }) => ({
  needs: "move_mirror",
  title: `Move ${name} to another repository`,
  explanation: `Copy the content of ${url} there first, and move the other cluster too. The view Backups adds repositories, and changes the address of a named one.`,
  fields: html`<${RepositoryField} namedOnly />`,
  verb: "Move",
  submit: async ({ url }) =>
    `${name} uses ${(await api.mirror({ name, mirror_id }, "move", { repository: url })).url}.`,
});

/** @param {api.Answer} mirror */
function buttons(mirror) {
  const { name, role, state, round_at_ms } = mirror;
  const hasRound = role === "standby" && round_at_ms > 0;
  return html`
    ${hasRound && html`<${Action} of=${name} form=${drill(mirror)}>Drill<//>`}
    ${["standby", "resyncing"].includes(role) && html`<${Action} of=${name} form=${promote(mirror)}>Promote<//>`}
    ${role === "primary" && html`<${Action} of=${name} form=${demote(mirror)}>Demote<//>`}
    ${state === "split" && html`<${Action} of=${name} form=${resync(mirror)}>Resync<//>`}
    <${Action} of=${name} form=${move(mirror)}>Move<//>`;
}

const COLUMNS = [
  nameColumn("Name", "name"),
  textColumn("Role", "role"),
  {
    ...nameColumn("State", "state"),
    cell: ({ state, problem, remedy, missing }) => html`
      <${State} tone=${TONES[state] ?? "error"} state=${state} why=${`${problem} ${remedy}`.trim()} />
      ${sentences(missing)}`,
  },
  nameColumn("Repository", "url"),
  countColumn("Volumes", "volume_count"),
  { ...countColumn("Every", "every_seconds"), cell: (mirror) => interval(mirror.every_seconds) },
  {
    title: "Lag",
    kind: "number",
    value: ({ lag_known, lag_seconds }) => (lag_known ? lag_seconds : Number.MAX_VALUE),
    cell: ({ lag_known, lag_seconds }) => (lag_known ? duration(lag_seconds) : "unknown"),
  },
  {
    ...countColumn("Last round", "round_at_ms"),
    cell: ({ round, round_at_ms }) =>
      round_at_ms ? html`${round}<p class="muted">${moment(round_at_ms)}</p>` : "None",
  },
  actionColumn(buttons),
];

export const Mirrors = () => html`
  <${Listing} title="Mirrors" load=${api.mirrors} columns=${COLUMNS} id="mirror_id"
      empty=${html`There are no mirrors. <code>curve mirror enable</code> creates one.`} />`;
