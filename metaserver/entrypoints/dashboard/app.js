// The entry point and the frame of the dashboard: sign-in, navigation, and the answers that all
// views share. Invariant: figures that can no longer be refreshed are marked as old.

import { Actions } from "./actions.js";
import * as api from "./api.js";
import { clock } from "./format.js";
import { html, render, useLayoutEffect, useRef, useState } from "./libraries.js";
import { Findings, Verdict } from "./overview/health.js";
import { Overview } from "./overview/view.js";
import { ONCE, useFailures, usePoll } from "./poll.js";
import { useHistory } from "./rates.js";
import { useRoute } from "./route.js";
import { signOut, signOutFailure, useToken } from "./session.js";
import { ThemeChoice } from "./theme.js";
import { Failures } from "./widgets/failures.js";
import { Problem } from "./widgets/indicators.js";
import { Card } from "./widgets/layout.js";

/**
 * @typedef {object} ViewProps
 * @property {api.Answer} status
 * @property {api.Answer} [health]
 * @property {boolean} isCurrent If not, the frame shows the findings.
 * @property {api.Answer} [activity]
 * @property {import("./rates.js").Sample[]} samples Of the whole cluster.
 * @property {string[]} pools The names of those that the key may use.
 * @property {URLSearchParams} query
 */

const VERDICT_AGE_MS_MAX = 15_000;
const LOGO = import.meta.resolve("./logo.svg");
const VIEWS = [
  { path: "overview", title: "Overview" },
  { path: "volumes", title: "Volumes" },
  { path: "shares", title: "Shares" },
  { path: "protection", title: "Protection" },
  { path: "backups", title: "Backups" },
  { path: "mirrors", title: "Mirrors" },
  { path: "trash", title: "Trash" },
  { path: "projects", title: "Projects", countedBy: "project_count" },
  { path: "pools", title: "Pools" },
  { path: "topology", title: "Topology" },
  { path: "tasks", title: "Tasks" },
  { path: "events", title: "Events", needs: "list_events" },
];

const RELOAD_PAUSE_MS = 2000;

/** A browser never fetches a module again that it has failed to get, so only a reload retries. */
async function loadViews() {
  try {
    return await import("./views.js");
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    await new Promise((resume) => setTimeout(resume, RELOAD_PAUSE_MS));
    await api.status(); // While this fails, the page stays.
    location.reload();
  }
}

/** The health report, and whether a request has failed since the page asked for it. */
function useHealth() {
  const [, setChange] = useState(null);
  const outageCount = useRef(0);
  api.watchOutages(() => {
    outageCount.current += 1;
    setChange({});
  });
  const health = usePoll(async () => ({
    outageCount: outageCount.current,
    ...(await api.health()),
  }));
  return { ...health, isOvertaken: health.data?.outageCount !== outageCount.current };
}

function App() {
  const token = useToken();
  const route = useRoute();
  if (!token) return html`<${SignIn} reason=${signOutFailure()} />`;
  return html`<${Dashboard} key=${token} ...${route} />`;
}

/** @param {{view: string, query: URLSearchParams}} props */
function Dashboard({ view, query }) {
  const status = usePoll(api.status);
  const session = usePoll(api.session, [], ONCE).data;
  const failures = useFailures();
  const health = useHealth();
  const activity = usePoll(api.activity);
  const samples = useHistory(activity.atMs, activity.data?.total);
  const isAllowed = ({ needs }) => !needs || session?.allowed.includes(needs);
  const isInUse = ({ path, countedBy }) => !countedBy || path === view || status.data?.[countedBy];
  const views = VIEWS.filter(isAllowed).filter(isInUse);
  const shown = views.find(({ path }) => path === view) ?? views[0];
  const isOverview = shown.path === "overview";
  const isDue = !isOverview || Boolean(status.data && session);
  const others = usePoll(async () => isDue && loadViews(), [isDue], ONCE).data;
  const View = isOverview ? Overview : others?.[shown.path];
  const title = query.get("name") || shown.title;
  const main = useRef();
  useLayoutEffect(() => {
    document.title = `${title} · Curve`;
    // The link that led here may be gone, and the keyboard needs a place to continue from.
    main.current?.focus();
    scrollTo(0, 0);
  }, [title]);

  if (status.error?.status === 401) return html`<${SignIn} reason=${status.error.message} />`;
  // Health may take long, so the status is the first to show that a good verdict is old.
  const isOld = status.error && Date.now() - health.atMs > VERDICT_AGE_MS_MAX;
  const hasOutage = health.isOvertaken || failures.some(({ error }) => api.isOutage(error));
  const isDoubtful = { OK: isOld || hasOutage, WARN: isOld }[health.data?.health];
  const report = health.error || isDoubtful ? undefined : health.data;
  // Health answers also without a quorum, when the views have nothing current to show.
  const isCurrent = status.data && session && !status.error && !health.error;
  const findings = html`
    <${Card} title="Findings" aside=${!report && `As of ${clock(health.atMs)}`}>
      <${Findings} report=${health.data} />
    <//>`;
  const hasAnswered = status.data && session;
  const waiting = hasAnswered ? "Loading…" : "Waiting for the cluster…";
  const content = html`
    <${Actions} session=${session}>
      <${View} status=${status.data} health=${report} isCurrent=${isCurrent}
          activity=${activity.data} samples=${samples} query=${query}
          pools=${session?.pool ? [session.pool] : status.data?.pools} />
    <//>`;
  return html`
    <${TopBar} views=${views} shown=${shown.path} session=${session} report=${report} />
    <main class="stack" tabindex="-1" ref=${main}>
      <${Failures} failures=${failures} />
      ${!isCurrent && health.data?.findings.length > 0 && findings}
      <div class="stack ${status.error ? "stale" : ""}">
        ${hasAnswered && View ? content : html`<p class="empty">${waiting}</p>`}
      </div>
    </main>`;
}

/** @param {{views: object[], shown: string, session?: api.Answer, report?: api.Answer}} props */
function TopBar({ views, shown, session, report }) {
  const link = ({ path, title }) => html`
    <a href="#/${path}" aria-current=${path === shown ? "page" : null}>${title}</a>`;
  const signedIn = session && html`<${SignedIn} ...${session} />`;
  return html`
    <header class="top">
      <div class="row"><img src=${LOGO} alt="" width="26" /><strong>Curve</strong></div>
      <nav aria-label="Views">${views.map(link)}</nav>
      <div class="row">
        <span aria-live="polite"><${Verdict} report=${report} /></span>
        <button class="account" popovertarget="account" aria-label="Account">${signedIn ?? "Account"}</button>
        <div id="account" popover="auto">
          <div class="card">${signedIn}<${ThemeChoice} />
            <button onClick=${() => signOut(api.endSession)}>Sign out</button></div>
        </div>
      </div>
    </header>`;
}

/** @param {api.Answer} session */
function SignedIn({ user, key_name, role, pool, project }) {
  const rights = [role, pool && `in pool ${pool}`, project && `in project ${project}`]
    .filter(Boolean)
    .join(" ");
  return html`
    <span class="signed-in">
      ${user}<br /><span class="muted">${key_name ? `key ${key_name}` : "cluster secret"}, ${rights}</span>
    </span>`;
}

/** @param {{reason?: string}} props */
function SignIn({ reason }) {
  return html`
    <main class="card sign-in">
      <img src=${LOGO} alt="" width="40" />
      <h1>Sign in to Curve</h1>
      <${Problem} error=${reason && { message: reason }} />
      <p>Run <code>curve dashboard</code> and open the link that it prints.</p>
    </main>`;
}

render(html`<${App} />`, document.getElementById("app"));
