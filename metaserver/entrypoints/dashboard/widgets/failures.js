// The one place that says which requests fail, why, and how old their figures are.

import { clock } from "../format.js";
import { html } from "../libraries.js";
import { Problem } from "./indicators.js";

/** @param {{failures: import("../poll.js").Polled<unknown>[]}} props */
export function Failures({ failures }) {
  const sorted = failures.toSorted((a, b) => (a.error.subject < b.error.subject ? -1 : 1));
  return [...Map.groupBy(sorted, ({ error }) => error.message)].map(([message, alike]) => {
    const subjects = [...new Set(alike.map(({ error }) => error.subject))].join(", ");
    const times = alike.map(({ atMs }) => atMs).filter(Boolean);
    return html`
      <${Problem} key=${message} error=${alike[0].error}>
        The page keeps trying to load: ${subjects}.
        ${times.length > 0 && ` It shows the answers of ${clock(Math.min(...times))}.`}
      <//>`;
  });
}
