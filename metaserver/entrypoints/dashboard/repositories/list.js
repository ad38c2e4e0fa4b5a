// The named repositories, and the forms that change them. No answer has a stored secret.

import { Action, useActions } from "../actions.js";
import * as api from "../api.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { listLink } from "../route.js";
import { Choice, Field, Optional, Select } from "../widgets/dialog.js";
import { actionColumn, Card, nameColumn, Table } from "../widgets/layout.js";
import { NameField } from "../widgets/scope.js";
import { s3Fields, URL_HINT } from "./field.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @param {string} manager Of a repository or a policy. */
export const managedWarning = (manager) =>
  manager &&
  html`<p class="problem warn">It is managed by ${manager === "chart" ? "the Helm chart" : manager}, which may undo this change. Change it there instead.</p>`;

const keyField = () => html`
  <${Optional} label="Encryption key" name="key" type="password" autocomplete="new-password"
      placeholder="age1… or AGE-SECRET-KEY-1…" />
  <p class="muted">With a public key, a restore needs your key file. With the private key, the cluster can restore by itself. Keep a copy of it outside the cluster.</p>`;

/** @param {{pools: string[]}} props The name of a project's repository says whom it is for. */
function Audience({ pools }) {
  if (useActions().session.project) return null;
  const options = [["", "All pools"], ...pools.map((pool) => [pool, `Pool ${pool} and its keys`])];
  return html`<${Select} label="For" name="pool" options=${options} />`;
}

/** @type {(pools: string[]) => Form} */
const create = (pools) => ({
  needs: "create_repository",
  title: "Add a repository",
  explanation:
    "The cluster keeps its URL, credentials and key, so that backups, policies and mirrors need only its name.",
  fields: html`
    <div class="pairs">
      <${NameField} label="Name" />
      <${Audience} pools=${pools} />
    </div>
    <${Field} label="URL" name="url" placeholder=${URL_HINT} />
    ${s3Fields()}${keyField()}`,
  verb: "Add",
  async submit({ name, url, pool, key, ...s3 }) {
    await api.createRepository({ name, url, pool, key: key || undefined }, s3);
    return `Added the repository ${name}.`;
  },
});

/** @type {(old: api.Answer) => Form} */
const change = (old) => ({
  needs: "update_repository",
  title: `Change the repository ${old.name}`,
  explanation: "An empty field leaves its setting as it is. A new URL moves no data.",
  fields: html`
    ${managedWarning(old.managed_by)}
    <${Field} label="URL" name="url" defaultValue=${old.url} />
    ${s3Fields()}${keyField()}
    ${old.recipient && html`<${Choice} name="plain" label="Do not encrypt new backups" />`}`,
  verb: "Save",
  async submit({ url, key, plain, ...s3 }) {
    const body = {
      url: url === old.url ? undefined : url,
      key: key || undefined,
      no_encryption: Boolean(plain),
    };
    await api.updateRepository(old, body, s3);
    return `Changed the repository ${old.name}.`;
  },
});

/** @type {(repository: api.Answer) => Form} */
const remove = ({ name, changed_at_ms, url, managed_by, has_private_key }) => ({
  needs: "delete_repository",
  title: `Remove the repository ${name}`,
  explanation: `The cluster forgets its name and credentials. The backups stay at ${url}.`,
  fields: html`
    ${managedWarning(managed_by)}
    ${has_private_key && html`<p class="problem warn">It also forgets the private key. Only your own copy can then restore them.</p>`}`,
  confirmation: name,
  verb: "Remove",
  async submit() {
    await api.deleteRepository({ name, changed_at_ms });
    return `Removed the repository ${name}.`;
  },
});

const COLUMNS = [
  {
    ...nameColumn("Name", "name"),
    cell: ({ name }) => html`<a href=${listLink("backups", { repository: name })}>${name}</a>`,
  },
  nameColumn("URL", "url"),
  { title: "Pool", cell: ({ pool }) => pool || "All" },
  { title: "Credentials", cell: (each) => (each.has_credentials ? "Stored" : "None") },
  {
    title: "Encryption",
    cell: (each) =>
      each.recipient ? `${each.has_private_key ? "Private" : "Public"} key stored` : "None",
  },
  actionColumn(
    (each) => html`
      <${Action} of=${each.name} form=${change(each)}>Change<//>
      <${Action} of=${each.name} form=${remove(each)}>Remove<//>`,
  ),
];

/** @param {{pools: string[]}} props */
export function Repositories({ pools }) {
  const { data } = usePoll(api.repositories);
  return html`
    <${Card} title="Repositories" aside=${html`<${Action} primary form=${create(pools)}>Add repository<//>`}>
      <${Table} columns=${COLUMNS} rows=${data} id="name"
          empty="There is no named repository. A repository is the S3 bucket or the directory that holds backups." />
    <//>`;
}
