// The view Volumes: the list or one volume, and the form of the action that the user has begun.

import { html, useEffect, useState } from "../libraries.js";
import { FormDialog } from "../widgets/dialog.js";
import { VolumeDetail } from "./detail.js";
import { VolumeList } from "./list.js";

/**
 * @typedef {object} Actions
 * @property {(form: import("../widgets/dialog.js").Form) => void} open
 * @property {number} doneCount As an input of a poll, it shows an action's result at once.
 */

const NOTICE_MS = 6000;

/** @param {import("../app.js").ViewProps} props */
export function Volumes({ status, query }) {
  const [form, open] = useState(null);
  const [doneCount, setDoneCount] = useState(0);
  const [notice, setNotice] = useState(null);
  useEffect(() => {
    const timer = setTimeout(setNotice, NOTICE_MS, null);
    return () => clearTimeout(timer);
  }, [doneCount]);

  function onDone(message) {
    setNotice(message);
    setDoneCount(doneCount + 1);
  }

  const actions = { open, doneCount };
  const name = query.get("name");
  const search = query.get("search") ?? "";
  const content = name
    ? html`<${VolumeDetail} key=${name} name=${name} actions=${actions} />`
    : html`<${VolumeList} search=${search} pools=${status.pools} actions=${actions} />`;
  return html`
    ${content}
    ${form && html`<${FormDialog} key=${form} form=${form} onDone=${onDone} onClose=${() => open(null)} />`}
    <p class="notice ok" role="status">${notice}</p>`;
}
