// Takes the token from the link that `curve dashboard` prints, and keeps it for this tab. The token
// is no cookie, so a request from another site never carries it.

const KEY = "curve-token";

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

export function signOut() {
  sessionStorage.removeItem(KEY);
  location.reload();
}
