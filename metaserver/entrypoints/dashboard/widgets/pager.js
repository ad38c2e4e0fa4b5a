// A list of volumes that the metaserver pages. The browser holds one page at a time.

import { VOLUMES_PER_PAGE } from "../api.js";
import { count, counted } from "../format.js";
import { html, useLayoutEffect, useState } from "../libraries.js";
import { usePoll } from "../poll.js";

/**
 * @param {(after: number) => Promise<import("../api.js").Answer>} load
 * @param {unknown[]} inputs A change of one of these starts over at the first page.
 * @param {{intervalMs?: number}} [options]
 */
export function usePages(load, inputs, options) {
  // `cursors` has the API's `after` of each page up to the one shown.
  const [paging, setPaging] = useState({});
  const question = JSON.stringify(inputs);
  const cursors = paging.question === question ? paging.cursors : [0];
  const after = cursors.at(-1);
  const loadPage = async () => ({ ...(await load(after)), question, cursors });
  const { data: page, error } = usePoll(loadPage, [question, after], options);
  const turn = (cursors) => setPaging({ question: page.question, cursors });
  useLayoutEffect(() => setPaging({}), [question]);
  useLayoutEffect(() => {
    if (page?.cursors.length > 1 && !page.volumes.length) turn(page.cursors.slice(0, -1));
  }, [page]);
  return { page, error, pager: page && html`<${Pager} ...${page} turn=${turn} />` };
}

function Pager({ cursors, next, total, turn }) {
  const pageCount = Math.max(cursors.length, Math.ceil(total / VOLUMES_PER_PAGE));
  const turning = html`
    <span class="muted">· Page ${cursors.length} of ${count(pageCount)}</span>
    <button disabled=${cursors.length === 1} onClick=${() => turn(cursors.slice(0, -1))}>Previous</button>
    <button disabled=${next === null} onClick=${() => turn([...cursors, next])}>Next</button>`;
  return html`
    <nav class="row" aria-label="Pages" aria-live="polite">
      <span class="muted">${counted(total, "volume")}</span>${pageCount > 1 && turning}
    </nav>`;
}
