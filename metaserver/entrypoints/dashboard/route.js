// The URL's fragment says what the page shows, so that links, reloads and the back button work:
// `#/VIEW` for each view of app.js, `#/volumes?search=TEXT` and `#/volumes?name=NAME`.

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

/** @param {string} name */
export const volumeLink = (name) => `#/volumes?${new URLSearchParams({ name })}`;

/** @type {(view: string, filters: Record<string, string>) => string} Empty filters are left out. */
export const listLink = (view, filters) =>
  `#/${view}?${new URLSearchParams(Object.entries(filters).filter(([, text]) => text))}`;

/** @type {(search: string, kind: string) => string} */
export const eventsLink = (search, kind) => `#/events?${new URLSearchParams({ search, kind })}`;
