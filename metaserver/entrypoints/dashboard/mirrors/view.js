// The view Mirrors: the lag of each, and the steps of a drill and of a switch.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { date, duration } from "../format.js";
import { html } from "../libraries.js";
import { Choice } from "../widgets/dialog.js";
import { State } from "../widgets/indicators.js";
import { actionColumn, countColumn, nameColumn, textColumn } from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const TONES = { ok: "ok", lagging: "warn" };

/** @type {(mirror: api.Answer) => Form} */
const drill = ({ name }) => ({
  needs: "drill_mirror",
  title: `Drill with ${name}`,
  explanation: "This clones its volumes as of the last complete round. Mirroring goes on.",
  verb: "Clone",
  submit: async () => `Created ${(await api.mirror(name, "drill")).names.join(", ")}.`,
});

/** @type {(mirror: api.Answer) => Form} */
const demote = ({ name }) => ({
  needs: "demote_mirror",
  title: `Demote ${name}`,
  explanation: "This bars its volumes and sends a final round. Then promote the other cluster.",
  confirmation: name,
  verb: "Demote",
  async submit() {
    await api.mirror(name, "demote");
    return `${name} sends its final round.`;
  },
});

/** @type {(mirror: api.Answer) => Form} */
const promote = ({ name, round_at_ms }) => ({
  needs: "promote_mirror",
  title: `Promote ${name}`,
  explanation: "This makes its volumes writable, once the other cluster has been demoted.",
  fields: html`
    <${Choice} name="force"
        label="The other cluster is lost. Go on without what it wrote after ${date(round_at_ms)}." />`,
  confirmation: name,
  verb: "Promote",
  async submit({ force }) {
    const { role } = await api.mirror(name, "promote", { force: Boolean(force) });
    if (role === "primary") return `${name} is the primary.`;
    throw new api.ApiError(0, {
      message: "The final round is still being applied.",
      remedy: "Promote again in a moment.",
    });
  },
});

/** @type {(mirror: api.Answer) => Form} */
const resync = ({ name }) => ({
  needs: "resync_mirror",
  title: `Resync ${name}`,
  explanation: "This cluster keeps its present data in snapshots, and follows the other one.",
  confirmation: name,
  verb: "Resync",
  async submit() {
    await api.mirror(name, "resync");
    return `${name} follows the other cluster.`;
  },
});

/** @param {api.Answer} mirror */
function buttons(mirror) {
  const { name, role, state, round_at_ms } = mirror;
  const hasRound = role === "standby" && round_at_ms > 0;
  return html`
    ${hasRound && html`<${Action} of=${name} form=${drill(mirror)}>Drill<//>`}
    ${hasRound && html`<${Action} of=${name} form=${promote(mirror)}>Promote<//>`}
    ${role === "primary" && html`<${Action} of=${name} form=${demote(mirror)}>Demote<//>`}
    ${state === "split" && html`<${Action} of=${name} form=${resync(mirror)}>Resync<//>`}`;
}

const COLUMNS = [
  nameColumn("Name", "name"),
  textColumn("Role", "role"),
  {
    ...nameColumn("State", "state"),
    cell: ({ state, problem, remedy }) => html`
      <${State} tone=${TONES[state] ?? "error"} state=${state} why=${`${problem} ${remedy}`.trim()} />`,
  },
  nameColumn("Repository", "url"),
  countColumn("Volumes", "volume_count"),
  { ...countColumn("Every", "every_seconds"), cell: (mirror) => duration(mirror.every_seconds) },
  {
    title: "Lag",
    kind: "number",
    value: ({ lag_seconds }) => lag_seconds ?? Number.MAX_VALUE,
    cell: ({ lag_seconds }) => (lag_seconds === null ? "–" : duration(lag_seconds)),
  },
  actionColumn(buttons),
];

export const Mirrors = () => html`
  <${Listing} title="Mirrors" load=${api.mirrors} columns=${COLUMNS} id="name"
      empty=${html`There are no mirrors. <code>curve mirror enable</code> creates one.`} />`;
