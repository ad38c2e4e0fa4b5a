// What the user can change: the buttons, the form that one of them has opened, and its result.
// Invariant: a button appears only if the key that is signed in may use its route.

import { keepFocus } from "./focus.js";
import { createContext, html, useContext, useEffect, useState } from "./libraries.js";
import { FormDialog } from "./widgets/dialog.js";

const NOTICE_MS = 6000;
const Context = createContext({ doneCount: 0 });

/**
 * Keeps a component mounted in every view, until it passes a notice or nothing to its `onEnd`.
 * @typedef {(taskId: number, Follower: Function, props: object) => void} Follow
 */

/** @returns {{open: Function, follow: Follow, doneCount: number, session: import("./api.js").Answer}} */
export const useActions = () => useContext(Context);

/** @param {{session: import("./api.js").Answer, children: unknown}} props */
export function Actions({ session, children }) {
  const [form, open] = useState(null);
  const [doneCount, setDoneCount] = useState(0);
  const [notice, setNotice] = useState(null);
  const [followers, setFollowers] = useState({});
  useEffect(keepFocus, []);
  useEffect(() => {
    if (!notice || notice.isLasting) return;
    const timer = setTimeout(setNotice, NOTICE_MS, null);
    return () => clearTimeout(timer);
  }, [notice]);
  function onDone(message) {
    setNotice({ message, isLasting: form.isLasting });
    setDoneCount((count) => count + 1);
  }
  function follow(taskId, Follower, props) {
    function onEnd(message) {
      setFollowers((all) => ({ ...all, [taskId]: null }));
      if (message) setNotice((shown) => (shown?.isLasting ? shown : { message }));
    }
    const follower = html`<${Follower} key=${taskId} ...${props} onEnd=${onEnd} />`;
    setFollowers((all) => ({ [taskId]: follower, ...all }));
  }
  const dismiss = html`<button class="small" onClick=${() => setNotice(null)}>Dismiss</button>`;
  return html`
    <${Context.Provider} value=${{ open, follow, doneCount, session }}>
      ${children}
      ${Object.values(followers)}
      ${form && html`<${FormDialog} key=${form} form=${form} onDone=${onDone} onClose=${() => open(null)} />`}
      <p class="notice ok" role="status">${notice?.message}${notice?.isLasting && dismiss}</p>
    <//>`;
}

/**
 * @param {object} props
 * @param {import("./widgets/dialog.js").Form} props.form
 * @param {string} [props.of] In a row: what the button acts on, for screen readers.
 * @param {boolean} [props.primary]
 * @param {string} props.children
 */
export function Action({ form, of, primary, children }) {
  const { open, session } = useActions();
  if (!session.allowed.includes(form.needs)) return null;
  const look = [of && "small", primary && "primary", form.confirmation && "danger"];
  return html`
    <button class=${look.filter(Boolean).join(" ")} aria-label=${of && `${children} ${of}`}
        onClick=${() => open(form)}>${children}</button>`;
}
