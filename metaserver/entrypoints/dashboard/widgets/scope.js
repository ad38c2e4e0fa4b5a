// The fields whose first value depends on the project of the key that is signed in.

import { useActions } from "../actions.js";
import { html } from "../libraries.js";
import { Field } from "./dialog.js";

/** @param {{label: string, defaultValue?: string}} props For a name that a project can own. */
export function NameField({ defaultValue, ...field }) {
  const { project } = useActions().session;
  const prefix = project ? `${project}.` : "";
  function skipPrefix({ target }) {
    if (target.value === prefix) target.setSelectionRange(prefix.length, prefix.length);
  }
  return html`
    <${Field} name="name" defaultValue=${defaultValue ?? prefix} onFocus=${skipPrefix} ...${field} />`;
}

/** @param {{pools: string[]}} props A project's key gets first the pool for its new volumes. */
export function PoolField({ pools }) {
  const usual = useActions().session.project ? pools[0] : "default";
  return html`
    <label>Pool<select name="pool">
      ${pools.map((pool) => html`<option defaultSelected=${pool === usual}>${pool}</option>`)}
    </select></label>`;
}
