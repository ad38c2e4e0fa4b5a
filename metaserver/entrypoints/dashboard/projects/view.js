// The view Projects: the use of each against its quotas, or the use of one in each pool.
// The metaserver searches, sorts and pages, so the browser holds one page at a time.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { count, date, size, throughput } from "../format.js";
import { html } from "../libraries.js";
import { usePoll } from "../poll.js";
import { listLink, useKept, useWithoutGone } from "../route.js";
import { limitsText } from "../volumes/forms.js";
import { Fill } from "../widgets/indicators.js";
import { actionColumn, Card, Facts, Table } from "../widgets/layout.js";
import { usePages } from "../widgets/pager.js";
import { Search } from "../widgets/search.js";
import * as forms from "./forms.js";

const LIST_INTERVAL_MS = 5000; // For each page, the leader lists all projects.

// `of` takes a project's use in one pool. It returns null for a figure that is not counted yet.
const FIGURES = [
  {
    title: "Volumes",
    sort: "volumes",
    quota: "volume_quota",
    text: count,
    of: (use) => use.volume_count,
  },
  {
    title: "Provisioned",
    sort: "provisioned",
    quota: "quota_bytes",
    text: size,
    of: (use) => use.provisioned_bytes,
  },
  {
    title: "Used",
    sort: "used",
    quota: "used_quota_bytes",
    text: size,
    of: (use) => use.used_bytes,
  },
  { title: "IOPS", sort: "iops", text: count, of: (use) => use.read_iops + use.write_iops },
  {
    title: "Throughput",
    sort: "throughput",
    text: throughput,
    of: (use) => use.read_bytes_per_second + use.write_bytes_per_second,
  },
];

/** @type {(figure: object, project: api.Answer) => unknown} Over all pools, and against its quota. */
function total({ of, text, quota }, project) {
  const parts = project.use.map(of);
  const sum = parts.reduce((first, second) => first + second, 0);
  const [shown, limit] = [parts.includes(null) ? "–" : text(sum), project[quota]];
  if (!limit) return shown;
  return html`<p>${shown} of ${text(limit)}</p><${Fill} used=${sum} capacity=${limit} />`;
}

/** @param {api.Answer} project */
const poolsText = ({ pools }) => pools.join(", ") || "All";

/** @type {(project: api.Answer, pools: string[], of?: string) => unknown} */
const buttons = (project, pools, of) => html`
  <${Action} of=${of} form=${forms.change(project, pools)}>Settings<//>
  <${Action} of=${of} form=${forms.remove(project)}>Delete<//>`;

/** @param {string[]} pools */
const listColumns = (pools) => [
  {
    title: "Name",
    kind: "name",
    sort: "name",
    cell: ({ name }) => html`<a href=${listLink("projects", { name })}>${name}</a>`,
  },
  { title: "Pools", kind: "name", cell: poolsText },
  ...FIGURES.map((figure) => ({ ...figure, kind: "number", cell: (each) => total(figure, each) })),
  actionColumn((project) => buttons(project, pools, project.name)),
];

/** @param {{search: string, pools: string[]}} props */
function ProjectList({ search, pools }) {
  const [order, setOrder] = useKept("order");
  const load = (after) => api.projects(search, after, order);
  const options = { noun: "project", intervalMs: LIST_INTERVAL_MS };
  const { page, pager, problem } = usePages(load, [search, order], options);
  const table = html`
    <${Table} columns=${listColumns(pools)} rows=${page?.projects} id="name" sorting=${[order, setOrder]}
        empty=${search ? `No project matches "${search}".` : "There is no project."} />`;
  return html`
    <header>
      <h1>Projects</h1>
      <div class="row"><${Action} primary form=${forms.create(pools)}>Create project<//></div>
    </header>
    <div class="card">
      <header>
        <${Search} search=${search} linkOf=${(search) => listLink("projects", { search })}
            label="Search projects" hint="Name" />
        ${pager}
      </header>
      ${problem ?? table}
    </div>`;
}

/** @param {string} project */
const poolColumns = (project) => [
  {
    title: "Pool",
    kind: "name",
    value: (use) => use.pool_name,
    cell: ({ pool_name: pool }) =>
      html`<a href=${listLink("volumes", { project, pool })}>${pool}</a>`,
  },
  ...FIGURES.map(({ title, of, text }) => ({
    title,
    kind: "number",
    value: (use) => of(use) ?? 0,
    cell: (use) => (of(use) === null ? "–" : text(of(use))),
  })),
];

/** @param {{name: string, pools: string[]}} props */
function Project({ name, pools }) {
  const { data: project, error } = usePoll(() => api.project(name));
  useWithoutGone([403, 404].includes(error?.status), "#/projects");
  const heading = html`<h1><a href="#/projects">Projects</a> / ${name}</h1>`;
  if (!project) return heading;
  const figure = (each) => html`<div><dt>${each.title}</dt><dd>${total(each, project)}</dd></div>`;
  const facts = {
    Pools: poolsText(project),
    "Default I/O limits": limitsText(project.default_qos) || "None",
    "Maximum I/O limits": limitsText(project.max_qos) || "None",
    Created: date(project.created_at_ms),
  };
  return html`
    <header>${heading}<div class="row">${buttons(project, pools)}</div></header>
    <${Card} title="Use and quotas" aside=${html`<a href=${listLink("volumes", { project: name })}>Its volumes</a>`}>
      <dl class="figures">${FIGURES.map(figure)}</dl>
      <p class="muted">Used space is that of one replica, with snapshots and the trash.</p>
    <//>
    <${Card} title="In each pool">
      <${Table} columns=${poolColumns(name)} rows=${project.use} id="pool_name" empty="It has no data in any pool." />
    <//>
    <${Card} title="Details"><${Facts} facts=${facts} /><//>`;
}

/** @param {import("../app.js").ViewProps} props */
export function Projects({ pools, query }) {
  const name = query.get("name");
  return name
    ? html`<${Project} key=${name} name=${name} pools=${pools} />`
    : html`<${ProjectList} search=${query.get("search") ?? ""} pools=${pools} />`;
}
