// Asks before a change of a schedule or a policy ends protection, or makes the next run delete more
// than usual. Invariant: a consent counts only for the values and the loss that the user has seen.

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
  const given = consent ? JSON.parse(consent) : {};
  try {
    return await send({ ...body, accepted_loss: given.asked === asked ? given.loss : "" });
  } catch (error) {
    if (!error.remedy?.includes("`accepted_loss`")) throw error;
    const remedy = "Nothing has been saved. Correct the form, or accept this and save again.";
    const question = new ApiError(error.status, { message: error.message, remedy });
    const value = JSON.stringify({ asked, loss: error.message });
    question.details = html`<${Choice} name="consent" value=${value} label="Accept the loss" />`;
    throw question;
  }
}
