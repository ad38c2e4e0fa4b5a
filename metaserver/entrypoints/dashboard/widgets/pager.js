// Lists that the metaserver pages. The browser holds one page at a time.

import { VOLUMES_PER_PAGE } from "../api.js";
import { count, counted } from "../format.js";
import { html, useLayoutEffect } from "../libraries.js";
import { usePoll } from "../poll.js";
import { useKept } from "../route.js";
import { Problem } from "./indicators.js";

/**
 * Remembers which page is shown. `cursors` has the API's cursor of each page up to that one.
 * @param {string} list Unique in its view.
 * @param {unknown[]} inputs A change of one of these starts over at the first page.
 * @param {number | string} first The cursor of the first page.
 */
export function useCursors(list, inputs, first) {
  const [kept, keep] = useKept(`page of ${list}`);
  const question = JSON.stringify(inputs);
  const cursors = kept.question === question ? kept.cursors : [first];
  useLayoutEffect(() => {
    if (kept.cursors && kept.question !== question) keep({});
  }, [question]);
  const turn = (cursors, asked = question) => keep({ question: asked, cursors });
  const buttons = (next, [back, forth] = ["Previous", "Next"]) => html`
    <button disabled=${cursors.length === 1} onClick=${() => turn(cursors.slice(0, -1))}>${back}</button>
    <button disabled=${!next} onClick=${() => turn([...cursors, next])}>${forth}</button>`;
  return { question, cursors, cursor: cursors.at(-1), turn, buttons };
}

/**
 * @param {(after: number) => Promise<import("../api.js").Answer>} load
 * @param {unknown[]} inputs A change of one of these starts over at the first page.
 * @param {{intervalMs?: number, noun?: string}} [options] A page has its rows under the noun's plural.
 */
export function usePages(load, inputs, { noun = "volume", ...options } = {}) {
  const list = `${noun}s`;
  const { question, cursors, cursor: after, turn: turnFor } = useCursors(list, inputs, 0);
  const loadPage = async () => ({ ...(await load(after).catch(refused)), question, cursors });
  const { data, error } = usePoll(loadPage, [question, after], options);
  const isCurrent = data?.question === question;
  // The rows of an earlier search must not pass for the result of one that has failed.
  const page = data?.refusal || (error && !isCurrent) ? undefined : data;
  const refusal = isCurrent ? data.refusal : undefined;
  const turn = (cursors) => turnFor(cursors, page.question);
  useLayoutEffect(() => {
    if (page?.cursors.length > 1 && !page[list].length) turn(page.cursors.slice(0, -1));
  }, [page]);
  return {
    page,
    error,
    isFilterGone: refusal?.status === 404,
    problem: refusal && html`<${Problem} error=${refusal} />`,
    pager: page && html`<${Pager} ...${page} noun=${noun} turn=${turn} />`,
  };
}

/** A bad selector or an unknown filter is the answer to the question, and no failure of the poll. */
function refused(error) {
  if (![400, 404].includes(error.status)) throw error;
  return { refusal: error };
}

function Pager({ cursors, next, total, noun, turn }) {
  const pageCount = Math.max(cursors.length, Math.ceil(total / VOLUMES_PER_PAGE));
  const turning = html`
    <span class="muted">· Page ${cursors.length} of ${count(pageCount)}</span>
    <button disabled=${cursors.length === 1} onClick=${() => turn(cursors.slice(0, -1))}>Previous</button>
    <button disabled=${next === null} onClick=${() => turn([...cursors, next])}>Next</button>`;
  return html`
    <nav class="row" aria-label="Pages" aria-live="polite">
      <span class="muted">${counted(total, noun)}</span>${pageCount > 1 && turning}
    </nav>`;
}
