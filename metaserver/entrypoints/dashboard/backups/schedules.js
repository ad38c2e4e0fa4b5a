// The schedules of one volume.

import { Action } from "../actions.js";
import { date, interval } from "../format.js";
import { html } from "../libraries.js";
import { listLink } from "../route.js";
import { State } from "../widgets/indicators.js";
import { actionColumn, Card, countColumn, dateColumn, Table } from "../widgets/layout.js";
import * as forms from "./forms.js";

const COLUMNS = [
  {
    title: "Runs",
    cell: ({ policy, every_seconds }) =>
      policy
        ? html`By policy <a href=${listLink("protection", { policy })}>${policy}</a>`
        : `Every ${interval(every_seconds)}`,
  },
  countColumn("Keeps", "keep"),
  {
    ...dateColumn("Next", "next_at_ms"),
    cell: ({ next_at_ms, policy, backup }) =>
      next_at_ms
        ? date(next_at_ms)
        : policy &&
          html`<${State} tone="warn" state="paused" why=${backup?.paused && "Its key was revoked."} />`,
  },
  {
    title: "Backups",
    kind: "name",
    cell: ({ backup, failure }) => html`
      ${backup?.url ?? "None"} ${backup?.paused && html`<${State} tone="warn" state="paused" />`}
      ${failure && html`<${State} tone="error" state="failed" why=${failure} />`}`,
  },
];

/** @param {{volume: import("../api.js").Answer}} props */
export function Schedules({ volume }) {
  const buttons = (each) =>
    !each.policy &&
    html`
    <${Action} of=${each.name} form=${forms.schedule(volume, each)}>Change<//>
    <${Action} of=${each.name} form=${forms.unschedule(volume, each.name)}>Remove<//>`;
  const add = html`<${Action} of="schedule" form=${forms.schedule(volume)}>Add<//>`;
  return html`
    <${Card} title="Schedules" aside=${add}>
      <${Table} columns=${[...COLUMNS, actionColumn(buttons)]} rows=${volume.schedules} id="name"
          empty="This volume has no schedule, and no policy selects it." />
    <//>`;
}
