// The fields with which every form chooses a repository: a named one, or a URL with credentials.

import * as api from "../api.js";
import { html, useState } from "../libraries.js";
import { ONCE, usePoll } from "../poll.js";
import { Field, Optional, Select } from "../widgets/dialog.js";

export const URL_HINT = "s3://BUCKET/PREFIX or file:///DIRECTORY";
const OTHER = "://"; // neither a name nor a URL

export const s3Fields = () => html`
  <div class="pairs">
    <${Optional} label="S3 access key" name="accessKey" />
    <${Optional} label="S3 secret key" name="secretKey" type="password" autocomplete="new-password" />
  </div>`;

/** @param {api.Answer} volume Where its schedules or policies back it up. */
export const usualRepository = ({ schedules }) =>
  schedules?.find(({ backup }) => backup)?.backup.url;

/**
 * Gives the form `url`, which is a name or a URL, and the S3 fields.
 * @param {object} props
 * @param {string} [props.initial] Empty chooses `none`. By default, the first named repository.
 * @param {string} [props.none] The text of an option that leaves `url` empty.
 * @param {boolean} [props.namedOnly]
 * @param {unknown} [props.children] Fields that matter only with a repository.
 */
export function RepositoryField({ initial, none, namedOnly, children }) {
  const { data, error } = usePoll(api.repositories, [], ONCE);
  const [chosen, choose] = useState(initial);
  // A required choice without options keeps the form from being sent before the list has come.
  if (!data && !error && initial === undefined)
    return html`<${Select} label="Repository" options=${[]} required />`;
  const options = new Map(data?.map(({ name, url }) => [name, `${name} (${url})`]));
  if (initial && !options.has(initial)) options.set(initial, initial);
  if (none) options.set("", none);
  if (!namedOnly) options.set(OTHER, "Enter a URL…");
  const value = chosen ?? [...options.keys()][0];
  const byUrl = html`<${Field} label="URL" name="url" placeholder=${URL_HINT} />${s3Fields()}`;
  return html`
    <${Select} label="Repository" options=${[...options]} value=${value} onChoose=${choose}
        required=${!none} />
    ${value === OTHER ? byUrl : html`<input type="hidden" name="url" value=${value} />`}
    ${value && children}`;
}
