// Asks before a change of a schedule or a policy makes the next run delete more than usual.
// Invariant: a consent counts only for the values that the user was asked about.

import { ApiError } from "../api.js";
import { html } from "../libraries.js";
import { Choice } from "../widgets/dialog.js";

/**
 * @param {object} body
 * @param {string | undefined} consent The form's value of that name.
 * @param {(body: object) => Promise<import("../api.js").Answer>} send
 */
export async function withConsent(body, consent, send) {
  const asked = JSON.stringify(body);
  try {
    return await send({ ...body, refuse_deletions: consent !== asked });
  } catch (error) {
    if (!error.remedy?.includes("`refuse_deletions`")) throw error;
    const remedy = "Nothing has been saved. Keep more, or accept this and save again.";
    const question = new ApiError(error.status, { message: error.message, remedy });
    question.details = html`<${Choice} name="consent" value=${asked} label="Accept the loss" />`;
    throw question;
  }
}
