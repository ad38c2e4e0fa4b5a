// Shows states, amounts and errors. A colour always comes with a word or a number.

import { html } from "../libraries.js";

// The threshold of the findings `store_nearly_full` and `pool_nearly_full`.
const NEARLY_FULL = 0.85;

/** @param {{tone?: "ok" | "warn" | "error", children: unknown}} props */
export function Badge({ tone = "", children }) {
  return html`<span class="badge ${tone}">${children}</span>`;
}

/** @param {{used: number, capacity: number}} props */
export function Fill({ used, capacity }) {
  const tone = used >= capacity * NEARLY_FULL ? "warn" : "";
  return html`<progress class=${tone} aria-label="Space used" value=${used} max=${capacity || 1} />`;
}

/** @param {string} text The parts in backticks become code. */
export const withCode = (text) =>
  text.split(/(?<![\w'])`([^`]+)`/).map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/** @param {{text: string}} props The cluster puts commands in backticks or after a last colon. */
export function Remedy({ text }) {
  const marked = text.replace(/: (curve (?:(?![.;,] )[^`])*[^`.])$/, ": `$1`");
  return html`<p class="remedy">${withCode(marked)}</p>`;
}

/** @param {{error?: import("../api.js").ApiError, children?: unknown}} props */
export function Problem({ error, children }) {
  if (!error) return null;
  return html`
    <div class="problem error" role="alert">
      <strong>${withCode(error.message)}</strong>
      <${Remedy} text=${error.remedy ?? ""} />
      ${children}
    </div>`;
}

/** @param {{tone?: string, state: string, why?: string}} props */
export function State({ tone, state, why }) {
  return html`<${Badge} tone=${tone}>${state}<//>${why && html`<${Remedy} text=${why} />`}`;
}
