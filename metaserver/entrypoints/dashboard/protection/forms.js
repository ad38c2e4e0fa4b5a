// The forms that create, change, run, pause and delete policies.

import * as api from "../api.js";
import { withConsent } from "../backups/consent.js";
import { counted, date, interval } from "../format.js";
import { html, useState } from "../libraries.js";
import { RepositoryField } from "../repositories/field.js";
import { managedWarning } from "../repositories/list.js";
import { Choice, Field, Optional, Select } from "../widgets/dialog.js";
import { NameField } from "../widgets/scope.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const SCOPES = [
  ["all", "All volumes"],
  ["some", "By pool, namespace or label"],
];
const TIMINGS = [
  ["at", "Daily"],
  ["every", "At an interval"],
  ["cron", "By a cron line"],
];

/** @param {{old?: api.Answer}} props */
function Selector({ old }) {
  const { name, pools = [], namespaces = [], labels = [] } = old ?? {};
  const [scope, setScope] = useState([...pools, ...namespaces, ...labels].length ? "some" : "all");
  const lists = html`
    <div class="pairs three">
      <${Field} label="Pools" name="pools" required=${false} placeholder="any" defaultValue=${pools.join(", ")} />
      <${Field} label="Namespaces" name="namespaces" required=${false} placeholder="any" defaultValue=${namespaces.join(", ")} />
      <${Field} label="Labels" name="labels" required=${false} placeholder="such as a=b, c!=d" defaultValue=${labels.join(", ")} />
    </div>`;
  return html`
    <div class="pairs">
      <${NameField} label="Name" defaultValue=${name} disabled=${Boolean(old)} />
      <${Select} label="Volumes" name="scope" options=${SCOPES} value=${scope} onChoose=${setScope} />
    </div>
    ${scope === "some" && lists}`;
}

/** @param {api.Answer} [policy] */
function timingKind(policy) {
  if (!policy || policy.at) return "at";
  return policy.cron ? "cron" : "every";
}

/** @param {{old?: api.Answer}} props */
function Timing({ old }) {
  const [kind, setKind] = useState(timingKind(old));
  const fields = {
    at: { label: "Time of day", defaultValue: old?.at || "02:00" },
    every: { label: "Interval", defaultValue: interval(old?.every_seconds || 3600) },
    cron: { label: "Cron line", defaultValue: old?.cron || "0 2 * * 1-5" },
  };
  const keepsZone = old && (old.cron || old.time_zone !== "UTC");
  const zone = html`
    <${Field} label="Time zone" name="time_zone" list="zones"
        defaultValue=${keepsZone ? old.time_zone : Intl.DateTimeFormat().resolvedOptions().timeZone} />
    <datalist id="zones">${Intl.supportedValuesOf("timeZone").map((name) => html`<option value=${name} />`)}</datalist>`;
  return html`
    <div class="pairs three">
      <${Select} label="Runs" options=${TIMINGS} value=${kind} onChoose=${setKind} />
      <${Field} key=${kind} name=${kind} ...${fields[kind]} />
      ${kind !== "every" && zone}
    </div>`;
}

/** @type {(values: Record<string, string>, old?: api.Answer) => object} */
function selectorOf(values, old) {
  if (values.scope === "all") return { all_volumes: true };
  // An untouched field is not split again, because a label's value may have a comma.
  const listOf = (field) =>
    values[field] === old?.[field].join(", ")
      ? old[field]
      : values[field].split(/\s*,\s*/).filter(Boolean);
  const lists = {
    pools: listOf("pools"),
    namespaces: listOf("namespaces"),
    labels: listOf("labels"),
  };
  if (Object.values(lists).flat().length) return lists;
  throw new api.ApiError(0, {
    message: "No pool, namespace or label is named.",
    remedy: 'Name one, or choose "All volumes".',
  });
}

/** @type {(values: Record<string, string>, old?: api.Answer) => object} */
function backupOf({ url, accessKey, keepBackups, verify }, old) {
  if (!url) return { no_backup: true };
  // An unchanged target is not sent, so that it keeps its credentials and its key.
  const isSame = url === old?.backup?.url && !accessKey;
  return {
    backup_to: isSame ? undefined : url,
    keep_backups: keepBackups ? Number(keepBackups) : undefined,
    verify_every: verify || (old?.backup ? 0 : undefined),
  };
}

/** @type {(old?: api.Answer) => Form} */
export const policy = (old) => ({
  needs: old ? "update_policy" : "create_policy",
  title: old ? `Change the policy ${old.name}` : "Create a policy",
  explanation: old
    ? "A volume that it no longer selects keeps its backups."
    : "It also protects the volumes that are created later.",
  fields: html`
    ${managedWarning(old?.managed_by)}
    <${Selector} old=${old} />
    <${Timing} old=${old} />
    <${Field} label="Snapshots to keep" name="keep" pattern="[0-9]+" defaultValue=${old?.keep ?? 7} />
    <${RepositoryField} initial=${old && (old.backup?.url ?? "")} none="None: only snapshots">
      <div class="pairs">
        <${old && !old.backup ? Optional : Field} label="Backups to keep" name="keepBackups" pattern="[0-9]+"
            defaultValue=${old ? old.backup?.keep : 7} />
        <${Optional} label="Verify every" name="verify" placeholder="such as 7d"
            defaultValue=${old?.verify_every_seconds ? interval(old.verify_every_seconds) : ""} />
      </div>
    <//>`,
  verb: "Save",
  async submit(values) {
    const { name, at, every, cron, time_zone, keep } = values;
    const body = {
      name, // The field is disabled, and so has no value, when a policy is changed.
      at,
      every,
      cron,
      time_zone,
      keep: Number(keep),
      ...selectorOf(values, old),
      ...backupOf(values, old),
    };
    const saved = await withConsent(body, values.consent, (guarded) =>
      old ? api.updatePolicy(old, guarded, values) : api.createPolicy(guarded, values),
    );
    const next = saved.next_at_ms ? ` It runs next on ${date(saved.next_at_ms)} your time.` : "";
    return `The policy ${saved.name} selects ${counted(saved.volume_count, "volume")}.${next}`;
  },
});

/** @type {(policy: api.Answer) => Form} */
export const run = ({ name, revision, volume_count, backup }) => ({
  needs: "run_policy",
  title: `Run the policy ${name} now`,
  explanation: `This takes a snapshot${backup ? " and a backup" : ""} of ${counted(volume_count, "volume")}. They count towards those that the policy keeps.`,
  verb: "Run",
  async submit() {
    await api.runPolicy({ name, revision }, { volume_count });
    return `The policy ${name} is running.`;
  },
});

/** @type {(policy: api.Answer) => Form} */
export const pause = ({ name, revision, volume_count }) => ({
  needs: "pause_policy",
  title: `Pause the policy ${name}`,
  explanation: `It stops protecting ${counted(volume_count, "volume")}, and cancels its unfinished backups. Its settings, snapshots and backups stay.`,
  verb: "Pause",
  async submit() {
    await api.pausePolicy({ name, revision }, { volume_count });
    return `Paused the policy ${name}.`;
  },
});

/** @type {(policy: api.Answer, mayAdopt: boolean) => api.ApiError} */
function needsAdoption({ name, owner, backup }, mayAdopt) {
  const message = `The policy ${name} stays paused, because its key ${owner} was revoked.`;
  if (!mayAdopt)
    return new api.ApiError(0, { message, remedy: "An admin can adopt it with this form." });
  const chosen = backup ? `, such as ${backup.url}` : "";
  const remedy = `Your key can take over. Do that only if you trust the repositories that ${owner} has chosen${chosen}.`;
  const question = new api.ApiError(0, { message, remedy });
  question.details = html`
    <${Choice} key=${owner} name="adopt" value=${owner} label="Adopt all policies and backups of the key ${owner}" />`;
  return question;
}

/** @type {(policy: api.Answer, mayAdopt: boolean) => Form} */
export function resume(shown, mayAdopt) {
  let policy = shown; // The first attempt may raise its revision.
  return {
    needs: "resume_policy",
    title: `Resume the policy ${shown.name}`,
    explanation: "If it has missed runs, it runs once now.",
    verb: "Resume",
    async submit({ adopt }) {
      policy = await api.resumePolicy(policy);
      if (!policy.paused) return `Resumed the policy ${policy.name}.`;
      if (adopt !== policy.owner) throw needsAdoption(policy, mayAdopt);
      await api.adoptBackups(adopt);
      return `Adopted and resumed the policy ${policy.name}.`;
    },
  };
}

/** @type {(policy: api.Answer) => Form} */
export const remove = ({ name, revision, volume_count, managed_by }) => ({
  needs: "delete_policy",
  title: `Delete the policy ${name}`,
  explanation: `It stops protecting ${counted(volume_count, "volume")}. Its snapshots and backups stay until you delete them.`,
  fields: managedWarning(managed_by),
  confirmation: name,
  verb: "Delete",
  async submit() {
    await api.deletePolicy({ name, revision }, { volume_count });
    return `Deleted the policy ${name}.`;
  },
});
