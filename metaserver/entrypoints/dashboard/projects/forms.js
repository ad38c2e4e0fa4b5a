// The forms that create, change and delete projects.

import * as api from "../api.js";
import { html } from "../libraries.js";
import { listLink } from "../route.js";
import { Choice, Field, Optional } from "../widgets/dialog.js";
import { quotaFields, settingsBody } from "../widgets/quotas.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const ADOPT = "Give --adopt";

/** @type {(pools: string[], chosen?: string[]) => unknown} */
const poolsField = (pools, chosen = []) => html`
  <${Optional} label="Pools" name="pools" placeholder="all" defaultValue=${chosen.join(", ")} />
  <p class="muted">The first gets its new volumes. The cluster has: ${pools.join(", ")}.</p>`;

/** @param {string} text */
const names = (text) => text.split(/[\s,]+/).filter(Boolean);

/**
 * A consent counts only for the refusal that the user has seen, which says what is taken over.
 * @param {object} body
 * @param {string | undefined} seen
 */
async function createWithConsent(body, seen) {
  try {
    return await api.createProject(body);
  } catch (error) {
    if (!error.remedy?.startsWith(ADOPT)) throw error;
    if (error.message === seen) return api.createProject({ ...body, adopt: true });
    const remedy = error.remedy.replace(ADOPT, "Adopt them");
    const question = new api.ApiError(error.status, { message: error.message, remedy });
    question.details = html`<${Choice} key=${error.message} name="consent" value=${error.message} label="Adopt them" />`;
    throw question;
  }
}

/** @type {(pools: string[]) => Form} */
export const create = (pools) => ({
  needs: "create_project",
  title: "Create a project",
  explanation:
    "A project owns every name that begins with its own and a dot, such as shop.db. The quota bounds the sizes of its volumes, and the I/O limits apply to each volume.",
  fields: html`<${Field} label="Name" name="name" />${poolsField(pools)}${quotaFields()}`,
  verb: "Create",
  async submit({ name, pools, consent, ...settings }) {
    await createWithConsent({ name, pools: names(pools), ...settingsBody(settings) }, consent);
    location.assign(listLink("projects", { name }));
    return `Created the project ${name}.`;
  },
});

/** @type {(project: api.Answer, pools: string[]) => Form} */
export const change = (project, pools) => ({
  needs: "update_project",
  title: `Settings of ${project.name}`,
  explanation: 'An empty quota or limit stays as it is, and "none" removes it.',
  fields: html`${poolsField(pools, project.pools)}${quotaFields(project)}`,
  verb: "Save",
  async submit({ pools, ...settings }) {
    // An untouched list is not sent, so that it does not undo another admin's change.
    const isSame = names(pools).join() === project.pools.join();
    const body = { pools: isSame ? undefined : names(pools), ...settingsBody(settings) };
    await api.updateProject(project, body);
    return `Changed the project ${project.name}.`;
  },
});

/** @type {(project: api.Answer) => Form} */
export const remove = (project) => ({
  needs: "delete_project",
  title: `Delete the project ${project.name}`,
  explanation: "It must own nothing, and have no valid key.",
  confirmation: project.name,
  verb: "Delete",
  async submit() {
    await api.deleteProject(project);
    return `Deleted the project ${project.name}.`;
  },
});
