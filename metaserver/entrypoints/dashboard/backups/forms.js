// The forms that name a repository: backups, restores and schedules.

import * as api from "../api.js";
import { counted, duration } from "../format.js";
import { html } from "../libraries.js";
import { volumeLink } from "../route.js";
import { Choice, Field, Optional } from "../widgets/dialog.js";

/** @typedef {import("../widgets/dialog.js").Form} Form */

const URL_HINT = "s3://BUCKET/PREFIX or file:///DIRECTORY";
const KEYS_NOTE = "S3 needs an access key, unless a schedule already backs up there.";

export const s3Fields = () => html`
  <div class="pairs">
    <${Optional} label="S3 access key" name="accessKey" />
    <${Optional} label="S3 secret key" name="secretKey" type="password" />
  </div>`;

/** @type {(onOpen: (repository: Record<string, string>) => void) => Form} */
export const open = (onOpen) => ({
  needs: "restore_backup",
  title: "Open a repository",
  explanation: KEYS_NOTE,
  fields: html`<${Field} label="Repository" name="url" placeholder=${URL_HINT} />${s3Fields()}`,
  verb: "Open",
  async submit(repository) {
    await api.backups("", repository);
    onOpen(repository);
    return `Opened ${repository.url}.`;
  },
});

/** @type {(snapshot: string, volume: api.Answer) => Form} */
export const backUp = (snapshot, { schedules }) => ({
  needs: "create_backup",
  title: `Back up ${snapshot}`,
  explanation: `It is encrypted only if the volume's earlier backups there are. ${KEYS_NOTE}`,
  fields: html`
    <${Field} label="Repository" name="url" placeholder=${URL_HINT}
        defaultValue=${schedules.find(({ backup }) => backup)?.backup.url} />
    ${s3Fields()}`,
  verb: "Back up",
  async submit({ url, ...s3 }) {
    const task = await api.backUp(snapshot, url, s3);
    return `Task ${task.task_id} backs up ${snapshot}.`;
  },
});

/** @type {(backup: api.Answer, repository?: Record<string, string>) => Form} */
export const restore = (backup, repository) => ({
  needs: "restore_backup",
  title: `Restore ${backup.name}`,
  explanation: "The new volume can be used at once, while it loads.",
  fields: html`<${Field} label="Name of the new volume" name="name" />`,
  verb: "Restore",
  async submit({ name }) {
    await api.restore(backup.name, backup.url, name, repository);
    location.assign(volumeLink(name));
    return `Restored ${backup.name} as ${name}.`;
  },
});

/** @type {(volume: string, old?: api.Answer) => Form} */
export const schedule = (volume, old) => ({
  needs: "set_schedule",
  title: old ? `Change the schedule ${old.name}` : `Schedule snapshots of ${volume}`,
  explanation: old?.backup
    ? `Its backups go on to ${old.backup.url}, unless you name another repository.`
    : `With a repository, each snapshot is backed up too. ${KEYS_NOTE}`,
  fields: html`
    <div class="pairs">
      <${Field} label="Interval" name="every" placeholder="such as 1h"
          defaultValue=${old && `${old.every_seconds}s`} />
      <${Field} label="Snapshots to keep" name="keep" pattern="[0-9]+" defaultValue=${old?.keep} />
    </div>
    <${Optional} label="Repository" name="url" placeholder=${URL_HINT} />
    <${Optional} label="Backups to keep" name="keepBackups" pattern="[0-9]+" />
    ${s3Fields()}
    ${old?.backup && html`<${Choice} name="noBackup" label="Take no more backups" />`}`,
  verb: "Save",
  async submit({ every, keep, url, keepBackups, noBackup, ...s3 }) {
    const body = {
      name: old?.name,
      every,
      keep: Number(keep),
      backup_to: url,
      keep_backups: keepBackups ? Number(keepBackups) : null,
      no_backup: Boolean(noBackup),
    };
    const { schedules } = await api.schedule(volume, body, s3);
    const intervals = schedules.map((each) => duration(each.every_seconds)).join(", ");
    return `${volume} has ${counted(schedules.length, "schedule")}: every ${intervals}.`;
  },
});

/** @type {(volume: string, name: string) => Form} */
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
