// The view Protection: the policies, and the age of each volume's newest snapshot, backup and
// standby. The metaserver puts unprotected volumes first, and its clock gives the ages.

import * as api from "../api.js";
import { count, duration, moment } from "../format.js";
import { html } from "../libraries.js";
import { listLink, replaceLink, useWithoutGone, volumeLink } from "../route.js";
import { useSelection } from "../volumes/selection.js";
import { State } from "../widgets/indicators.js";
import { Card, Table } from "../widgets/layout.js";
import { usePages } from "../widgets/pager.js";
import { Search } from "../widgets/search.js";
import { Policies, SLOWLY } from "./policies.js";

const TONES = {
  unprotected: "error",
  failing: "error",
  snapshots_only: "warn",
  pending: "",
  protected: "ok",
};
const wordsOf = (state) => state.replace("_", " ");

/** @param {api.Answer} volume */
const protectors = ({ policies, schedules, mirror }) =>
  [
    ...policies.map((name) => `policy ${name}`),
    ...schedules.map((name) => `schedule ${name}`),
    ...(mirror ? [`mirror ${mirror}`] : []),
  ].join(", ");

/** @param {number} nowMs */
function columnsAt(nowMs) {
  const age = (atMs) =>
    html`<span title=${moment(atMs)}>${duration(Math.max(0, nowMs - atMs) / 1000)} ago</span>`;
  const ageColumn = (title, field, none = () => "–") => ({
    title,
    kind: "number",
    cell: (volume) => (volume[field] ? age(volume[field]) : none(volume)),
  });
  return [
    {
      title: "Name",
      kind: "name",
      cell: (each) => html`<a href=${volumeLink(each)}>${each.name}</a>`,
    },
    { title: "Claim", kind: "name", cell: ({ claim }) => claim },
    {
      title: "Protection",
      kind: "name",
      cell: ({ state, reason }) =>
        html`<${State} tone=${TONES[state]} state=${wordsOf(state)} why=${reason} />`,
    },
    { title: "By", kind: "name", cell: protectors },
    ageColumn("Snapshot", "snapshot_at_ms"),
    ageColumn("Backup", "backup_at_ms"),
    ageColumn("Verified", "verified_at_ms"),
    ageColumn("Standby", "standby_at_ms", ({ mirror }) => (mirror ? "unknown" : "–")),
  ];
}

/** @param {import("../app.js").ViewProps} props */
export function Protection({ query }) {
  const { search = "", state = "", policy = "" } = Object.fromEntries(query);
  const linkWith = (change) => listLink("protection", { search, state, policy, ...change });
  async function load(after) {
    const page = await api.protection({ search, state, policy, after });
    const sum = Object.values(page.counts).reduce((first, second) => first + second, 0);
    return { ...page, total: state ? (page.counts[state] ?? 0) : sum };
  }
  const { page, error, pager, problem, isFilterGone } = usePages(
    load,
    [search, state, policy],
    SLOWLY,
  );
  useWithoutGone(isFilterGone, linkWith({ policy: "" }));
  const selection = useSelection(page?.volumes);
  const toggle = (text, isOn, change) => html`
    <button class="small" aria-pressed=${isOn} onClick=${() => replaceLink(linkWith(change))}>${text}</button>`;
  const stateToggle = (each) =>
    toggle(`${count(page.counts[each] ?? 0)} ${wordsOf(each)}`, each === state, {
      state: each === state ? "" : each,
    });
  const table = html`
    <${Table} columns=${[...selection.columns, ...columnsAt(page?.now_ms)]} rows=${page?.volumes} id="volume_id"
        empty=${search || state || policy ? "No volume matches." : "There are no volumes here."} />`;
  return html`
    <header><h1>Protection</h1></header>
    <${Policies} />
    <${Card} title="Volumes" aside=${pager}>
      <div class="row">
        <${Search} search=${search} linkOf=${(search) => linkWith({ search })} label="Search volumes" hint="Name, claim, or KEY=VALUE" />
        ${page && Object.keys(TONES).map(stateToggle)}
        ${policy && toggle(`Policy ${policy} ×`, true, { policy: "" })}
      </div>
      <div class=${error ? "stale" : ""}>${problem ?? table}</div>
      ${selection.bar}
    <//>`;
}
