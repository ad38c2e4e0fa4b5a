// The view Shares: who serves each, and who may mount it.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { size } from "../format.js";
import { html } from "../libraries.js";
import { volumeLink } from "../route.js";
import { Consequence, claimWarning } from "../volumes/forms.js";
import { Field, Optional } from "../widgets/dialog.js";
import { State } from "../widgets/indicators.js";
import {
  actionColumn,
  countColumn,
  nameColumn,
  sizeColumn,
  textColumn,
} from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";
import { NameField, PoolField } from "../widgets/scope.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const NETWORK_HINT = "such as 10.0.0.0/24";

/** @param {string} text */
const networks = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @type {(pools: string[]) => Form} */
const create = (pools) => ({
  needs: "create_share",
  title: "Create a share",
  explanation: "Many machines can mount a share at once, over NFS.",
  fields: html`
    <${NameField} label="Name" />
    <${Field} label="Size" name="size" placeholder="such as 100GiB" />
    <${Optional} label="Networks to admit" name="allow" placeholder=${NETWORK_HINT} />
    <${PoolField} pools=${pools} />`,
  verb: "Create",
  async submit({ allow, ...values }) {
    const share = await api.createShare({ ...values, allow: networks(allow) });
    return `Created ${share.name} with ${size(share.size_bytes)}.`;
  },
});

/** @type {(share: api.Answer) => Form} */
const resize = ({ name, volume_id, size_bytes }) => ({
  needs: "resize_share",
  title: `Resize ${name}`,
  explanation: `The share has ${size(size_bytes)}. It can grow while in use, but not shrink.`,
  fields: html`<${Field} label="New size" name="size" placeholder="such as 200GiB, or +50GiB" />`,
  verb: "Resize",
  async submit(values) {
    const share = await api.resizeShare({ name, volume_id }, values.size);
    return `Resized ${name} to ${size(share.size_bytes)}.`;
  },
});

/** @type {(share: api.Answer) => Form} */
const access = ({ name, volume_id, allowed_networks: before }) => ({
  needs: "update_share",
  title: `Access to ${name}`,
  explanation: "It also admits the Kubernetes nodes that it is published to.",
  fields: html`
    <${Optional} label="Networks to admit" name="allow" placeholder=${NETWORK_HINT}
        defaultValue=${before.join(", ")} />`,
  verb: "Save",
  async submit({ allow }) {
    const wanted = networks(allow);
    const change = {
      allow: wanted.filter((network) => !before.includes(network)),
      disallow: before.filter((network) => !wanted.includes(network)),
    };
    const share = await api.updateShare({ name, volume_id }, change);
    return `${name} admits ${share.allowed_networks.join(", ") || "no network"}.`;
  },
});

/** @type {(share: api.Answer) => Form} */
const remove = ({ name, volume_id, pool, labels }) => ({
  needs: "delete_share",
  title: `Delete ${name}`,
  explanation: html`<${Consequence} pool=${pool} volumeId=${volume_id} />`,
  fields: claimWarning(labels["kubernetes.claim"]),
  confirmation: name,
  verb: "Delete",
  async submit(told) {
    await api.deleteShare(
      { name, volume_id },
      { ...told, claim: labels["kubernetes.claim"] ?? "" },
    );
    return `Deleted ${name}.`;
  },
});

const COLUMNS = [
  {
    ...nameColumn("Name", "name"),
    cell: (each) => html`<a href=${volumeLink(each)}>${each.name}</a>`,
  },
  {
    title: "State",
    kind: "name",
    value: ({ problem }) => problem,
    cell: ({ problem, warning }) => html`
      <${State} tone=${problem ? "error" : "ok"} state=${problem ? "not served" : "serving"}
          why=${problem || warning} />`,
  },
  textColumn("Server", "server"),
  {
    title: "Mount with",
    kind: "name",
    cell: (share) =>
      share.server &&
      share.allowed_networks.length > 0 &&
      html`<code>${share.mount_command}</code>`,
  },
  sizeColumn("Size", "size_bytes"),
  {
    title: "Used",
    kind: "number",
    value: ({ usage }) => usage?.used_bytes ?? -1,
    cell: ({ usage }) => (usage ? size(usage.used_bytes) : "–"),
  },
  countColumn("Clients", "client_count"),
  actionColumn(
    (share) => html`
      <${Action} of=${share.name} form=${resize(share)}>Resize<//>
      <${Action} of=${share.name} form=${access(share)}>Access<//>
      <${Action} of=${share.name} form=${remove(share)}>Delete<//>`,
  ),
];

/** @param {import("../app.js").ViewProps} props */
export const Shares = ({ pools }) => html`
  <${Listing} title="Shares" load=${api.shares} columns=${COLUMNS} id="volume_id"
      empty="There are no shares.">
    <${Action} primary form=${create(pools)}>Create share<//>
  <//>`;
