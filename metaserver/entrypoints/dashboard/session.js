// Takes the token from the link that `curve dashboard` prints, and keeps it for this tab. The token
// is no cookie, so a request from another site never carries it.

const KEY = "curve-token";
const FAILURE = "curve-sign-out-failure";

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

/** @param {() => Promise<unknown>} endSession The tab forgets the token even if this fails. */
export async function signOut(endSession) {
  const ending = endSession();
  sessionStorage.removeItem(KEY);
  const failure = await ending.then(
    () => "",
    ({ message, remedy }) => `The link still works. ${message} ${remedy}`,
  );
  sessionStorage.setItem(FAILURE, failure);
  location.reload();
}

export const signOutFailure = () => sessionStorage.getItem(FAILURE);
