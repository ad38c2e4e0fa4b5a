// The badges that say what a volume is used for.

import { html } from "../libraries.js";
import { Badge } from "../widgets/indicators.js";

/** @param {import("../api.js").Answer} volume */
export function stateOf({ attachments, is_share, is_exported, load_id, flattening }) {
  return html`
    <div class="row">
      ${attachments.length ? html`<${Badge} tone="ok">attached<//>` : html`<${Badge}>detached<//>`}
      ${is_share && html`<${Badge}>share<//>`}
      ${is_exported && html`<${Badge}>NVMe/TCP<//>`}
      ${load_id > 0 && html`<${Badge} tone="warn">loading<//>`}
      ${flattening && html`<${Badge} tone="warn">flattening<//>`}
    </div>`;
}
