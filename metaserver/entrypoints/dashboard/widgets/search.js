// The search field of a list. Its text goes into the URL when the user pauses.

import { html, useLayoutEffect, useRef } from "../libraries.js";
import { replaceLink } from "../route.js";

const TYPING_PAUSE_MS = 150;

/** @param {{search: string, linkOf: (text: string) => string, label: string, hint: string}} props */
export function Search({ search, linkOf, label, hint }) {
  const input = useRef();
  const timer = useRef();
  const newestLinkOf = useRef(); // Another filter may change during the pause.
  newestLinkOf.current = linkOf;
  useLayoutEffect(() => {
    if (document.activeElement !== input.current) input.current.value = search;
  }, [search]);
  useLayoutEffect(() => {
    function focusOnSlash(event) {
      if (event.key !== "/" || event.target.closest("input, dialog")) return;
      event.preventDefault();
      input.current.select();
      input.current.focus();
    }
    addEventListener("keydown", focusOnSlash);
    return () => {
      removeEventListener("keydown", focusOnSlash);
      clearTimeout(timer.current);
    };
  }, []);

  function onInput({ target }) {
    clearTimeout(timer.current);
    const link = () => newestLinkOf.current(target.value.trim());
    timer.current = setTimeout(() => replaceLink(link()), TYPING_PAUSE_MS);
  }

  return html`
    <input class="search" type="search" ref=${input} onInput=${onInput} aria-keyshortcuts="/"
        aria-label=${label} placeholder="${hint} ( / )" />`;
}
