// The forms that name a repository: backups, restores and schedules.

import * as api from "../api.js";
import { interval, size } from "../format.js";
import { html } from "../libraries.js";
import { RepositoryField, s3Fields, URL_HINT, usualRepository } from "../repositories/field.js";
import { volumeLink } from "../route.js";
import { Field, Optional } from "../widgets/dialog.js";
import { NameField } from "../widgets/scope.js";
import { withConsent } from "./consent.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

/** @param {api.Answer} backup Several backups can have one name, but each has its own id. */
const exactName = ({ name, backup_id }) => `${name.split("@")[0]}@${backup_id}`;

/** @param {api.Answer} backup Another volume may have the name that it bears. */
const whose = ({ renamed_to }) =>
  renamed_to ? `This is a backup of the volume that is now called ${renamed_to}. ` : "";

/** @type {(onOpen: (repository: Record<string, string>) => void) => Form} */
export const open = (onOpen) => ({
  needs: "restore_backup",
  title: "Open a repository",
  explanation:
    "This lists the backups at a URL that has no name here, such as those of another cluster.",
  fields: html`<${Field} label="Repository" name="url" placeholder=${URL_HINT} />${s3Fields()}`,
  verb: "Open",
  async submit(repository) {
    await api.backups({}, repository);
    onOpen(repository);
    return `Opened ${repository.url}.`;
  },
});

/** @type {(snapshot: api.Answer, volume: api.Answer) => Form} */
export const backUp = (snapshot, volume) => ({
  needs: "create_backup",
  title: `Back up ${snapshot.name}`,
  explanation:
    "It is encrypted if the repository has a key, or if the volume's earlier backups there are.",
  fields: html`<${RepositoryField} initial=${usualRepository(volume)} />`,
  verb: "Back up",
  async submit({ url, ...s3 }) {
    const task = await api.backUp(snapshot, url, s3);
    return `Task ${task.task_id} backs up ${snapshot.name}.`;
  },
});

/** @type {(backup: api.Answer, repository?: Record<string, string>) => Form} */
export const restore = (backup, repository) => ({
  needs: "restore_backup",
  title: `Restore ${backup.name}`,
  explanation: `${whose(backup)}The new volume can be used at once, while it loads.`,
  fields: html`<${NameField} label="Name of the new volume" />`,
  verb: "Restore",
  async submit({ name }) {
    const created = await api.restore(exactName(backup), backup.url, name, repository);
    location.assign(volumeLink(created));
    return [`Restored ${backup.name} as ${name}.`, ...created.notes].join(" ");
  },
});

/** @type {(backup: api.Answer, repository?: Record<string, string>) => Form} */
export const remove = (backup, repository) => ({
  needs: "delete_backup",
  title: `Delete the backup ${backup.name}`,
  explanation: `${whose(backup)}This deletes it from ${backup.url} and cannot be undone. The other backups stay whole.`,
  confirmation: backup.name.split("@")[0],
  verb: "Delete",
  async submit() {
    const { deleted_bytes, keeps_versions } = await api.deleteBackup(
      exactName(backup),
      backup.url,
      repository,
    );
    if (deleted_bytes === null)
      return `The deletion of ${backup.name} is still running. Refresh the list later.`;
    const space = keeps_versions
      ? "The bucket keeps old versions, so no space is freed yet."
      : `That freed ${size(deleted_bytes)}.`;
    return `Deleted the backup ${backup.name}. ${space}`;
  },
});

/** @type {(volume: api.Answer, old?: api.Answer) => Form} */
export const schedule = (volume, old) => ({
  needs: "set_schedule",
  title: old ? `Change the schedule ${old.name}` : `Schedule snapshots of ${volume.name}`,
  explanation:
    "A schedule is for this volume alone. For a time of day, or for many volumes, create a policy under Protection.",
  fields: html`
    <div class="pairs">
      <${Field} label="Interval" name="every" placeholder="such as 1h"
          defaultValue=${old && interval(old.every_seconds)} />
      <${Field} label="Snapshots to keep" name="keep" pattern="[0-9]+" defaultValue=${old?.keep} />
    </div>
    <${RepositoryField} initial=${old?.backup?.url ?? ""} none="None: only snapshots">
      <${Optional} label="Backups to keep" name="keepBackups" pattern="[0-9]+" defaultValue=${old?.backup?.keep} />
    <//>`,
  verb: "Save",
  async submit({ every, keep, url, keepBackups, consent, ...s3 }) {
    const body = { name: old?.name, every, keep: Number(keep), only_new: !old };
    if (old?.backup && !url) body.no_backup = true;
    // An unchanged target is not sent, so that it keeps its credentials and its rate.
    const isSame =
      url === old?.backup?.url && Number(keepBackups) === old.backup.keep && !s3.accessKey;
    if (url && !isSame)
      Object.assign(body, {
        backup_to: url,
        keep_backups: keepBackups ? Number(keepBackups) : null,
      });
    const backingUp = volume.schedules.filter(({ backup, policy }) => backup && !policy);
    const told = old && { backup_schedules: backingUp.map(({ name }) => name).join(",") };
    await withConsent(body, consent, (guarded) => api.schedule(volume, guarded, s3, told));
    return `Saved the schedule of ${volume.name}.`;
  },
});

/** @type {(volume: api.Answer, name: string) => Form} */
export const unschedule = (volume, name) => ({
  needs: "remove_schedule",
  title: `Remove the schedule ${name}`,
  explanation: "Its snapshots and backups stay until you delete them.",
  verb: "Remove",
  async submit() {
    await api.unschedule(volume, name);
    return `Removed the schedule ${name}.`;
  },
});
