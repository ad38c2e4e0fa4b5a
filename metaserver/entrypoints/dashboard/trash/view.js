// The view Trash: deleted volumes that can still be restored, and the snapshots of deleted volumes.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { html } from "../libraries.js";
import { FateOfData } from "../volumes/forms.js";
import { Field } from "../widgets/dialog.js";
import { actionColumn, dateColumn, nameColumn, sizeColumn, textColumn } from "../widgets/layout.js";
import { Listing } from "../widgets/listing.js";
import { LeftSnapshots } from "./snapshots.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @type {(volume: api.Answer) => Form} */
const restore = ({ volume_id, name }) => ({
  needs: "restore_volume",
  title: `Restore ${name}`,
  explanation: "The volume comes back with its data. You can give it another name.",
  fields: html`<${Field} label="Name" name="name" defaultValue=${name} />`,
  verb: "Restore",
  submit: async ({ name }) => `Restored ${(await api.undelete(volume_id, name)).name}.`,
});

/** @type {(volume: api.Answer) => Form} */
const purge = ({ volume_id, name, deleted_at_ms }) => ({
  needs: "purge_volume",
  title: `Purge ${name}`,
  explanation: html`<${FateOfData} volumeId=${volume_id} /> Its clones stay.`,
  confirmation: name,
  verb: "Purge",
  async submit(told) {
    await api.purge(volume_id, { ...told, deleted_at_ms });
    return `Purged ${name}.`;
  },
});

const COLUMNS = [
  nameColumn("Name", "name"),
  { title: "Claim", kind: "name", cell: ({ labels }) => labels["kubernetes.claim"] },
  textColumn("Pool", "pool"),
  sizeColumn("Size", "size_bytes"),
  dateColumn("Deleted", "deleted_at_ms"),
  dateColumn("Expires", "expires_at_ms"),
  actionColumn(
    (volume) => html`
      <${Action} of=${volume.name} form=${restore(volume)}>Restore<//>
      <${Action} of=${volume.name} form=${purge(volume)}>Purge<//>`,
  ),
];

export const Trash = () => html`
  <${Listing} title="Trash" load=${api.trash} columns=${COLUMNS} id="volume_id"
      empty="The trash is empty. A pool keeps deleted volumes if it has a trash time." />
  <${LeftSnapshots} />`;
