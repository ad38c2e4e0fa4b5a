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

/** @param {{status: Answer, report?: Answer, isCurrent: boolean}} props */
export function Health({ status, report, isCurrent }) {
  const disks = status.chunkservers.filter(({ life }) => life !== "removed");
  const up = disks.filter(({ state }) => state === "up");
  const healthy = status.copysets_total - status.copysets_degraded;
  const none = html`<p class="muted">${report && "Nothing needs attention."}</p>`;
  return html`
    <${Card} title="Health" aside=${html`<${Verdict} report=${report} />`}>
      <dl class="figures">
        <div><dt>Disks up</dt><dd>${count(up.length)} of ${count(disks.length)}</dd></div>
        <div><dt>Healthy copysets</dt><dd>${count(healthy)} of ${count(status.copysets_total)}</dd></div>
        <div><dt>Volumes</dt><dd>${count(status.volume_count)}</dd></div>
        <div><dt>Attachments</dt><dd>${count(status.attachment_count)}</dd></div>
      </dl>
      ${isCurrent && (report?.findings.length ? html`<${Findings} report=${report} />` : none)}
    <//>`;
}

/** Each cause has its consequences beneath it, as in `curve health`. @param {{report: Answer}} props */
export function Findings({ report }) {
  const follows = (each, cause) =>
    each.cause_code === cause.code && each.cause_subject === cause.subject;
  // The worst finding comes first, and a cause takes the place of its worst consequence.
  const causes = report.findings.map((each) => {
    if (!each.cause_code) return each;
    return report.findings.find((cause) => follows(each, cause)) ?? each;
  });
  const consequencesOf = (cause) => report.findings.filter((each) => follows(each, cause));
  const items = [...new Set(causes)].map((cause) => finding(cause, consequencesOf(cause)));
  return html`<ul class="findings stack">${items}</ul>`;
}

/** @param {Answer} cause @param {Answer[]} consequences */
function finding({ code, subject, severity, message, remedy }, consequences) {
  const worst = consequences.some((each) => each.severity === "ERROR") ? "ERROR" : severity;
  return html`
    <li key=${code + subject} class=${worst.toLowerCase()}>
      <p><${Badge}>${worst}<//> ${message}</p>
      <${Remedy} text=${remedy} />
      ${consequences.map((each) => html`<p class="consequence muted">${each.message}</p>`)}
    </li>`;
}
