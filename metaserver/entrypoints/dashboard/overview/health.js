// The findings of `curve health`, each with its remedy.

import { count } from "../format.js";
import { html } from "../libraries.js";
import { Badge, Remedy } from "../widgets/indicators.js";
import { Card } from "../widgets/layout.js";

/** @typedef {import("../api.js").Answer} Answer */

const VERDICTS = { OK: "Healthy", WARN: "Needs attention", ERROR: "Error" };

/** @param {{report?: Answer}} props */
export function Verdict({ report }) {
  if (!report) return html`<${Badge}>Health unknown<//>`;
  return html`<${Badge} tone=${report.health.toLowerCase()}>${VERDICTS[report.health]}<//>`;
}

/** @param {{status: Answer, report?: Answer}} props */
export function Health({ status, report }) {
  const disks = status.chunkservers.filter(({ life }) => life !== "removed");
  const up = disks.filter(({ state }) => state === "up");
  const healthy = status.copysets_total - status.copysets_degraded;
  const findings = html`<ul class="findings stack">${report?.findings.map(finding)}</ul>`;
  const none = html`<p class="muted">${report && "Nothing needs attention."}</p>`;
  return html`
    <${Card} title="Health" aside=${html`<${Verdict} report=${report} />`}>
      <dl class="figures">
        <div><dt>Disks up</dt><dd>${count(up.length)} of ${count(disks.length)}</dd></div>
        <div><dt>Healthy copysets</dt><dd>${count(healthy)} of ${count(status.copysets_total)}</dd></div>
        <div><dt>Volumes</dt><dd>${count(status.volume_count)}</dd></div>
        <div><dt>Attachments</dt><dd>${count(status.attachment_count)}</dd></div>
      </dl>
      ${report?.findings.length ? findings : none}
    <//>`;
}

/** @param {Answer} finding */
function finding({ code, subject, severity, message, remedy }) {
  return html`
    <li key=${code + subject} class=${severity.toLowerCase()}>
      <p><${Badge}>${severity}<//> ${message}</p>
      <${Remedy} text=${remedy} />
    </li>`;
}
