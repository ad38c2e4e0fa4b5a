// Every request that the dashboard sends. Invariants: a request ends within its time limit, and
// fails only with an ApiError. A change takes the record that the user saw and not just its name,
// so that the server refuses it if the name has passed to another one. `told` holds what else
// the dialog has stated, and the server refuses the change if that is no longer true.

import { once } from "./repeats.js";
import { currentToken, noteRefused } from "./session.js";

/** @typedef {Record<string, any>} Answer A record of the API; /openapi.json lists its fields. */

export const VOLUMES_PER_PAGE = 50;
const EVENTS_PER_PAGE = 50;
const BUSIEST_MAX = 5;
const LIST_MAX = 500;
const TASKS_MAX = 1500; // A policy can queue a backup of every volume.
const READ_SECONDS = 15;
const SLOW_SECONDS = 90; // for changes, backup repositories, and health without a quorum
export const BACKUPS_PER_PAGE = 100;

export class ApiError extends Error {
  /**
   * @param {number} status Of HTTP; 0 if the API gave no answer.
   * @param {{message: string, remedy: string}} error
   */
  constructor(status, { message, remedy }) {
    // The rest is gRPC's text about whichever server was tried last, and differs for each request.
    super(message.replace(/^(No metaserver served the request) within .*/s, "$1 in time."));
    this.status = status;
    this.remedy = remedy;
    this.subject = ""; // What a read asked for.
  }
}

/** @param {ApiError} error A list of backups also fails when only its repository is down. */
export const isOutage = ({ status, subject }) =>
  [0, 503, 504].includes(status) && subject !== "backups";

let onOutage = () => {};

/** @param {() => void} listener Runs when the cluster has not served a request. For one caller. */
export function watchOutages(listener) {
  onOutage = listener;
}

/** @typedef {{seconds?: number, key?: string, s3?: {accessKey?: string, secretKey?: string}}} Options */

/** @type {(method: string, path: string, body?: object, options?: Options) => Promise<Answer>} */
async function send(method, path, body, { seconds = SLOW_SECONDS, key, s3 } = {}) {
  const token = currentToken();
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  if (key) headers["Idempotency-Key"] = key;
  if (s3?.accessKey || s3?.secretKey) {
    if (!/^[ -~]*$/.test(s3.accessKey + s3.secretKey)) {
      const message = "The S3 credentials have a character that is not ASCII.";
      throw new ApiError(0, { message, remedy: "Paste them again." });
    }
    headers["S3-Access-Key-Id"] = s3.accessKey;
    headers["S3-Secret-Access-Key"] = s3.secretKey;
  }
  try {
    const response = await fetch(`api/v1/${path}`, {
      method,
      headers,
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(seconds * 1000),
    });
    const answer = response.status === 204 ? {} : await response.json();
    if (response.headers.has("WWW-Authenticate")) noteRefused(token);
    if (!response.ok) throw new ApiError(response.status, answer.error);
    return answer;
  } catch (error) {
    if (error instanceof ApiError) throw error;
    const doubt = method === "GET" ? "" : " The change may still have been made.";
    // A metaserver that runs is slow too while it waits for a leader.
    const cause =
      error.name === "TimeoutError"
        ? "The cluster does not answer in time."
        : `The metaserver at ${location.host} does not answer.`;
    throw new ApiError(0, {
      message: cause + doubt,
      remedy: "Check the cluster with `curve health`. Get a new link with `curve dashboard`.",
    });
  }
}

/** @type {typeof send} */
function sendOnce(method, path, body, options) {
  if (method === "GET") return send(method, path, body, options);
  return once([method, path, body], (key) => send(method, path, body, { ...options, key }));
}

/** @type {typeof send} */
const request = (method, path, body, options) =>
  sendOnce(method, path, body, options).catch((error) => {
    if (method === "GET") error.subject = path.split("?")[0].split("/").at(-1);
    if (isOutage(error)) onOutage();
    throw error;
  });
const get = (path, query = {}, options = { seconds: READ_SECONDS }) =>
  request("GET", `${path}?${new URLSearchParams(query)}`, undefined, options);
const post = (path, body, s3) => request("POST", path, body, { s3 });

/** @type {(path: string, field: string) => Promise<Answer[]>} The items of all pages. */
async function all(path, field, query = {}, countMax = Infinity) {
  const items = [];
  for (let after = 0; after !== null && items.length < countMax; ) {
    const page = await get(path, { ...query, after, limit: LIST_MAX });
    items.push(...page[field]);
    after = page.next;
  }
  return items;
}

/** @param {string} name Of a volume, or VOLUME@NAME of a snapshot. */
const pathOf = (name) =>
  `${name.includes("@") ? "snapshots" : "volumes"}/${encodeURIComponent(name)}`;

/** @param {Answer} target A volume, a snapshot, or a member of a family. */
const idOf = (target) => target.id ?? target.snapshot_id ?? target.volume_id;
const only = (target, action = "") => `${pathOf(target.name)}${action}?id=${idOf(target)}`;

/** Returns what `only` is for volumes. `field` tells the records of one name apart. */
function same(collection, field, parameter = field) {
  return (shown, action = "") =>
    `${collection}/${encodeURIComponent(shown.name)}${action}?${parameter}=${shown[field]}`;
}

/** @type {(told?: Answer) => string} Continues a query. */
const onlyIf = (told) => (told ? `&${new URLSearchParams(told)}` : "");

export const session = () => get("session");
export const endSession = () => request("DELETE", "session", undefined, { seconds: READ_SECONDS });
export const status = () => get("status");
export const health = () => get("health", {}, { seconds: SLOW_SECONDS });
export const activity = () => get("activity", { limit: BUSIEST_MAX });
export const pools = () => all("pools", "pools");
export const poolSpace = (name, after) =>
  get(`pools/${encodeURIComponent(name)}/space`, { after, limit: VOLUMES_PER_PAGE });
export const shares = () => all("shares", "shares");
export const mirrors = () => all("mirrors", "mirrors");
export const trash = () => all("trash", "volumes");
export const transfers = (volume_id = 0) => all("tasks", "transfers", { volume_id }, TASKS_MAX);
export const metaservers = async () => (await get("metaservers")).members;
export const tasks = () => get("tasks", { limit: 1 });
export const events = (search, kind, after) =>
  get("events", { search, kind, after, limit: EVENTS_PER_PAGE });

export const volumes = (filters, after, { sort = "id", descending = false }) =>
  get("volumes", {
    ...filters,
    with_labels: true,
    with_selector: true,
    sort,
    descending,
    after,
    limit: VOLUMES_PER_PAGE,
  });
export const family = ({ name, volume_id: id }) =>
  get(`${pathOf(name)}/family`, { id, limit: LIST_MAX });
export const usage = ({ name, volume_id: id }) => get(`${pathOf(name)}/usage`, { id });
export const snapshotsOf = (volume_id) => get("snapshots", { volume_id, limit: LIST_MAX });
export const snapshotsOfDeleted = (after, { sort = "id", descending = false }) =>
  get("snapshots", { volume_deleted: true, sort, descending, after, limit: VOLUMES_PER_PAGE });

/** @type {(name: string, id: number) => Promise<Answer | null>} Only without an id, the name counts. */
export async function volume(name, id) {
  if (id) return (await get("volumes", { volume_id: id })).volumes[0] ?? null;
  return get(`volumes/${encodeURIComponent(name)}`).catch((error) => {
    if (error.status !== 404) throw error;
    return null;
  });
}

/**
 * A search of a large repository returns short pages, which this joins.
 * @param {{volume_id?: number, search?: string, cursor?: string}} query
 * @param {Record<string, string>} [repository]
 * @param {AbortSignal} [outdated]
 * @param {number} [countMax]
 */
export async function backups(
  query,
  { url = "", ...s3 } = {},
  outdated = undefined,
  countMax = BACKUPS_PER_PAGE,
) {
  const found = [];
  for (let { cursor = "" } = query; ; ) {
    const limit = Math.min(BACKUPS_PER_PAGE, countMax - found.length);
    const page = await get("backups", { ...query, url, cursor, limit }, { s3 });
    found.push(...page.backups);
    cursor = page.next_cursor;
    if (!cursor || found.length === countMax || outdated?.aborted)
      return { ...page, backups: found };
  }
}

/** @type {(volumeIds: number[]) => Promise<Map<number, Answer>>} */
export async function conditionsOf(volumeIds) {
  const query = volumeIds.map((id) => ["volume_id", id]);
  const answer = await get("conditions", query);
  return new Map(answer.volumes.map((condition) => [condition.volume_id, condition]));
}

/** @type {(volumeIds: number[]) => Promise<Map<number, import("./rates.js").IoRates>>} */
export async function ratesOf(volumeIds) {
  if (!volumeIds.length) return new Map();
  const query = volumeIds.map((id) => ["volume_id", id]);
  const answer = await get("activity", query);
  return new Map(answer.volumes.map(({ volume_id, rates }) => [volume_id, rates]));
}

export const createVolume = (name, size, pool) => post("volumes", { name, size, pool });
export const importVolume = (body, s3) => post("volumes/import", body, s3);
export const resize = (volume, size) => post(only(volume, "/resize"), { size });
export const move = (volume, pool, told, accept_risk = false) =>
  post(only(volume, "/move") + onlyIf(told), { pool, accept_risk });
export const acknowledgeLoss = (volume, lost_at_ms) =>
  post(only(volume, "/acknowledge-loss"), { lost_at_ms });
export const createSnapshot = (volume, name) =>
  post(`snapshots?id=${idOf(volume)}`, { name: `${volume.name}@${name}` });
export const clone = (source, name) => post(only(source, "/clone"), { name });
export const remove = (target, told) => request("DELETE", only(target) + onlyIf(told));
export const rollBack = (snapshot) => post(only(snapshot, "/rollback"));
export const setLabels = (volume, labels) => request("PATCH", only(volume, "/labels"), { labels });
export const setLimits = (volume, limits) => request("PATCH", only(volume, "/qos"), limits);
export const schedule = (volume, body, s3, told) =>
  post(only(volume, "/schedules") + onlyIf(told), body, s3);
export const unschedule = (volume, schedule) =>
  request("DELETE", `${only(volume, "/schedules")}&${new URLSearchParams({ schedule })}`);

export const backUp = (snapshot, url, s3) =>
  post(`backups?id=${idOf(snapshot)}`, { snapshot: snapshot.name, url }, s3);
export const restore = (backup, url, name, s3) =>
  post("backups/restore", { backup, url, name }, s3);
export function deleteBackup(name, url, s3) {
  const path = `backups/${encodeURIComponent(name)}?${new URLSearchParams({ url })}`;
  return request("DELETE", path, undefined, { s3 });
}
export const adoptBackups = (key) => post("backups/adopt", { key });
export const cancelTask = (id) => post(`tasks/${id}/cancel`);
export const retryTask = (id, s3) => post(`tasks/${id}/retry`, undefined, s3);
export const undelete = (id, name) => post(`trash/${id}/restore`, { name });
export const purge = (id, told) => request("DELETE", `trash/${id}?${new URLSearchParams(told)}`);

const repositoryPath = same("repositories", "changed_at_ms");
export const repositories = () => all("repositories", "repositories");
export const createRepository = (body, s3) => post("repositories", body, s3);
export const updateRepository = (old, body, s3) =>
  request("PATCH", repositoryPath(old), body, { s3 });
export const deleteRepository = (repository) => request("DELETE", repositoryPath(repository));

const policyPath = same("policies", "revision");
export const policies = () => all("policies", "policies");
export const createPolicy = (body, s3) => post("policies", body, s3);
export const updatePolicy = (old, body, s3) => request("PATCH", policyPath(old), body, { s3 });
export const runPolicy = (policy, told) => post(policyPath(policy, "/run") + onlyIf(told));
export const pausePolicy = (policy, told) => post(policyPath(policy, "/pause") + onlyIf(told));
export const resumePolicy = (policy) => post(policyPath(policy, "/resume"));
export const deletePolicy = (policy, told) => request("DELETE", policyPath(policy) + onlyIf(told));
export const protection = (filters) => get("protection", { ...filters, limit: VOLUMES_PER_PAGE });

const poolPath = same("pools", "pool_id");
export const createPool = (body) => post("pools", body);
export const updatePool = (pool, body) => request("PATCH", poolPath(pool), body);
export const deletePool = (pool) => request("DELETE", poolPath(pool));

const projectPath = same("projects", "created_at_ms");
export const projects = (search, after, { sort = "name", descending = false }) =>
  get("projects", { search, sort, descending, after, limit: VOLUMES_PER_PAGE });
export const project = (name) => get(`projects/${encodeURIComponent(name)}`);
export const createProject = (body) => post("projects", body);
export const updateProject = (project, body) => request("PATCH", projectPath(project), body);
export const deleteProject = (project) => request("DELETE", projectPath(project));

const sharePath = same("shares", "volume_id", "id");
export const createShare = (body) => post("shares", body);
export const updateShare = (share, body) => request("PATCH", sharePath(share), body);
export const resizeShare = (share, size) => post(sharePath(share, "/resize"), { size });
export const deleteShare = (share, told) => request("DELETE", sharePath(share) + onlyIf(told));

const mirrorPath = same("mirrors", "mirror_id");
/** @param {"demote" | "promote" | "resync" | "drill" | "move"} verb */
export const mirror = (shown, verb, body) => post(mirrorPath(shown, `/${verb}`), body);

export const drain = (id, acceptRisk) => post(`chunkservers/${id}/drain?accept_risk=${acceptRisk}`);
export const undrain = (id) => post(`chunkservers/${id}/undrain`);
export const beginMaintenance = (ids, duration) =>
  post("chunkservers/maintenance/on", { store_ids: ids, duration });
export const endMaintenance = (ids) => post("chunkservers/maintenance/off", { store_ids: ids });
