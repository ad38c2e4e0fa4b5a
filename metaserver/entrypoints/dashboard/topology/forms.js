// The forms that prepare disks for a planned stop, or for their removal.

import * as api from "../api.js";
import { date } from "../format.js";
import { html } from "../libraries.js";
import { Choice, Field } from "../widgets/dialog.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @type {(called: string, storeIds: string[]) => Form} */
export const beginMaintenance = (called, storeIds) => ({
  needs: "begin_maintenance",
  title: `Maintenance of ${called}`,
  explanation: "Its leadership moves away, and its replicas are not rebuilt while it is stopped.",
  fields: html`<${Field} label="Duration" name="duration" defaultValue="1h" />`,
  verb: "Begin",
  async submit({ duration }) {
    const [store] = (await api.beginMaintenance(storeIds, duration)).chunkservers;
    return `${called} is safe to stop, until ${date(store.maintenance_until_ms)}.`;
  },
});

/** @type {(called: string, storeIds: string[]) => Form} */
export const endMaintenance = (called, storeIds) => ({
  needs: "end_maintenance",
  title: `End the maintenance of ${called}`,
  explanation: "It leads copysets again. If it is down, its replicas are rebuilt elsewhere.",
  verb: "End",
  async submit() {
    await api.endMaintenance(storeIds);
    return `Ended the maintenance of ${called}.`;
  },
});

/** @type {(called: string, storeId: string) => Form} */
export const drain = (called, storeId) => ({
  needs: "drain_chunkserver",
  title: `Drain ${called}`,
  explanation: "Its replicas move to other disks, so that it can be removed.",
  fields: html`
    <${Choice} name="risk" label="Narrow the failure domain of each pool that would lack one" />`,
  verb: "Drain",
  async submit({ risk }) {
    await api.drain(storeId, Boolean(risk));
    return `${called} is being drained.`;
  },
});

/** @type {(called: string, storeId: string) => Form} */
export const undrain = (called, storeId) => ({
  needs: "undrain_chunkserver",
  title: `Undrain ${called}`,
  explanation: "It may hold replicas again.",
  verb: "Undrain",
  async submit() {
    await api.undrain(storeId);
    return `${called} may hold replicas again.`;
  },
});
