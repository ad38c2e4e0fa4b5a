// Takes the token from the link that `curve dashboard` prints, and keeps it for this tab. The token
// is no cookie, so a request from another site never carries it. A new tab asks the open ones for it,
// over a channel that only pages of this origin reach. Invariant: the token ends with the last tab.

import { useLayoutEffect, useState } from "./libraries.js";

const KEY = "curve-token";
const FAILURE = "curve-sign-out-failure";
const ANSWERS_MS = 100;

// Below a proxy's path, the origin also belongs to other applications.
const tabs = location.pathname === "/" ? new BroadcastChannel("curve-session") : null;
let usedAtMs = Date.now();
let refusedToken = null;
for (const type of ["pointerdown", "keydown"]) {
  addEventListener(type, () => {
    usedAtMs = Date.now();
  });
}

/** @param {string} token No new tab gets it any more. */
export function noteRefused(token) {
  refusedToken = token;
}

/** @returns {string | null} The caller renders again when another tab gives or ends the token. */
export function useToken() {
  const [, setChange] = useState(null);
  useLayoutEffect(() => {
    if (!tabs) return;
    const offers = [];
    const isWanted = () => !currentToken() && signOutFailure() === null;
    function accept() {
      // Tabs may have different keys. The one that was used last has opened the link.
      const [newest] = offers.splice(0).sort((a, b) => b.usedAtMs - a.usedAtMs);
      if (newest && isWanted()) sessionStorage.setItem(KEY, newest.token);
      setChange({});
    }
    tabs.onmessage = ({ data }) => {
      const token = currentToken();
      if (data.kind === "ask" && token && token !== refusedToken) {
        tabs.postMessage({ kind: "offer", token, usedAtMs });
      } else if (data.kind === "offer" && isWanted()) {
        if (offers.push(data) === 1) setTimeout(accept, ANSWERS_MS);
      } else if (data.kind === "end" && data.token === token) {
        sessionStorage.removeItem(KEY);
        sessionStorage.setItem(FAILURE, "");
        setChange({});
      }
    };
    if (isWanted()) tabs.postMessage({ kind: "ask" });
  }, []);
  return currentToken();
}

/** @returns {string | null} A token in the address bar is moved out of it first. */
export function currentToken() {
  const given = new URLSearchParams(location.hash.slice(1)).get("token");
  if (given !== null) {
    // A header cannot carry other characters, such as the ellipsis of a shortened link.
    sessionStorage.setItem(KEY, given.replace(/[^!-~]/g, ""));
    history.replaceState(null, "", "#/overview");
  }
  return sessionStorage.getItem(KEY);
}

/** @param {() => Promise<unknown>} endSession All tabs forget the token even if this fails. */
export async function signOut(endSession) {
  const ending = endSession();
  tabs?.postMessage({ kind: "end", token: currentToken() });
  sessionStorage.removeItem(KEY);
  sessionStorage.setItem(FAILURE, "");
  const failure = await ending.then(
    () => "",
    ({ message, remedy }) => `The link still works. ${message} ${remedy}`,
  );
  sessionStorage.setItem(FAILURE, failure);
  location.reload();
}

export const signOutFailure = () => sessionStorage.getItem(FAILURE);
