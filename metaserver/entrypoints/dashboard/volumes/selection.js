// The ticked volumes of a list. They stay ticked across pages and searches.

import { Action, useActions } from "../actions.js";
import { count } from "../format.js";
import { html, useState } from "../libraries.js";
import * as bulk from "./bulk.js";

/**
 * @param {import("../api.js").Answer[]} [shown] The volumes of the present page.
 * @returns {{columns: import("../widgets/layout.js").Column[], bar: unknown}}
 */
export function useSelection(shown = []) {
  const [ticked, setTicked] = useState(new Map());
  if (!useActions().session.allowed.includes("create_snapshot")) return { columns: [] };
  const tick = (volumes, isOn) =>
    setTicked((old) => {
      const next = new Map(old);
      for (const volume of volumes) {
        if (isOn) next.set(volume.volume_id, volume);
        else next.delete(volume.volume_id);
      }
      return next;
    });
  function box(label, volumes) {
    const found = volumes.filter(({ volume_id }) => ticked.has(volume_id)).length;
    return html`
      <input type="checkbox" aria-label="Select ${label}" checked=${found === volumes.length}
          indeterminate=${found > 0 && found < volumes.length}
          onChange=${({ target }) => tick(volumes, target.checked)} />`;
  }
  const volumes = [...ticked].map(
    ([id, old]) => shown.find((each) => each.volume_id === id) ?? old,
  );
  const untick = (volume) => tick([volume], false);
  const bar = html`
    <div class="row selection" role="group" aria-label="Selected volumes">
      <strong>${count(ticked.size)} selected</strong>
      <${Action} form=${bulk.snapshot(volumes, untick)}>Snapshot<//>
      <${Action} form=${bulk.backUp(volumes, untick)}>Back up<//>
      <${Action} form=${bulk.label(volumes, untick)}>Label<//>
      <${Action} form=${bulk.remove(volumes, untick)}>Delete<//>
      <button onClick=${() => tick(volumes, false)}>Clear selection</button>
    </div>`;
  const cell = (volume) => box(volume.name, [volume]);
  return {
    columns: [{ title: box("this page", shown), kind: "tick", cell }],
    bar: ticked.size > 0 && bar,
  };
}
