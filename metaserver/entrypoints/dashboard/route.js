// The URL's fragment says what the page shows, so that links, reloads and the back button work:
// `#/VIEW` for each view of app.js, `#/volumes?search=TEXT` and `#/volumes?name=NAME&id=ID`.
// A list's order and page are kept with the entry of the browser's history.

import { useLayoutEffect, useState } from "./libraries.js";

/** @returns {{view: string, query: URLSearchParams}} The caller renders again when it changes. */
export function useRoute() {
  const [, setChange] = useState(null);
  useLayoutEffect(() => {
    addEventListener("hashchange", setChange);
    return () => removeEventListener("hashchange", setChange);
  }, []);
  const [view, query] = location.hash.slice("#/".length).split("?");
  return { view, query: new URLSearchParams(query) };
}

/** Changes the present entry of the history, and keeps its state. @param {string} link */
export function replaceLink(link) {
  history.replaceState(history.state, "", link);
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/**
 * Leaves a filter whose policy, pool or repository no longer exists.
 * @param {boolean} isGone
 * @param {string} link Of the same view without that filter.
 */
export function useWithoutGone(isGone, link) {
  useLayoutEffect(() => {
    const isShown = location.hash.split("?")[0] === link.split("?")[0]; // The user may just have left.
    if (isGone && isShown) replaceLink(link);
  }, [isGone]);
}

/**
 * Like `useState`, but Back and a reload bring the value back. It begins as an empty object.
 * @param {string} key Unique in its view.
 */
export function useKept(key) {
  const [, setChange] = useState(null);
  function keep(value) {
    history.replaceState({ ...history.state, [key]: value }, "");
    setChange({});
  }
  return [history.state?.[key] ?? {}, keep];
}

/** @param {{name: string, volume_id?: number, id?: number}} volume The id decides what is shown. */
export const volumeLink = ({ name, volume_id, id = volume_id }) =>
  `#/volumes?${new URLSearchParams({ name, id })}`;

/** @type {(view: string, filters: Record<string, string>) => string} Empty filters are left out. */
export const listLink = (view, filters) =>
  `#/${view}?${new URLSearchParams(Object.entries(filters).filter(([, text]) => text))}`;

/** @type {(search: string, kind: string) => string} */
export const eventsLink = (search, kind) => `#/events?${new URLSearchParams({ search, kind })}`;
