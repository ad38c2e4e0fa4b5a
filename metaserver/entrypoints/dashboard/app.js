// The entry point and the frame of the dashboard: sign-in, navigation, and the answers that all
// views share. Invariant: figures that can no longer be refreshed are marked as old.

import { Actions } from "./actions.js";
import * as api from "./api.js";
import { BackupsView } from "./backups/view.js";
import { Events } from "./events/view.js";
import { clock } from "./format.js";
import { html, render, useLayoutEffect, useRef } from "./libraries.js";
import { Mirrors } from "./mirrors/view.js";
import { Findings, Verdict } from "./overview/health.js";
import { Overview } from "./overview/view.js";
import { usePoll } from "./poll.js";
import { Pools } from "./pools/view.js";
import { Protection } from "./protection/view.js";
import { useHistory } from "./rates.js";
import { useRoute } from "./route.js";
import { currentToken, signOut, signOutFailure } from "./session.js";
import { Shares } from "./shares/view.js";
import { Tasks } from "./tasks/view.js";
import { ThemeChoice } from "./theme.js";
import { Topology } from "./topology/view.js";
import { Trash } from "./trash/view.js";
import { Volumes } from "./volumes/view.js";
import { Problem } from "./widgets/indicators.js";
import { Card } from "./widgets/layout.js";

/**
 * @typedef {object} ViewProps
 * @property {api.Answer} status
 * @property {api.Answer} [health]
 * @property {api.Answer} [activity]
 * @property {import("./rates.js").Sample[]} samples Of the whole cluster.
 * @property {string[]} pools The names of those that the key may use.
 * @property {URLSearchParams} query
 */

const VIEWS = [
  { path: "overview", title: "Overview", View: Overview },
  { path: "volumes", title: "Volumes", View: Volumes },
  { path: "shares", title: "Shares", View: Shares },
  { path: "protection", title: "Protection", View: Protection },
  { path: "backups", title: "Backups", View: BackupsView },
  { path: "mirrors", title: "Mirrors", View: Mirrors },
  { path: "trash", title: "Trash", View: Trash },
  { path: "pools", title: "Pools", View: Pools },
  { path: "topology", title: "Topology", View: Topology },
  { path: "tasks", title: "Tasks", View: Tasks },
  { path: "events", title: "Events", View: Events, needs: "list_events" },
];

function App() {
  const token = currentToken();
  const route = useRoute();
  if (!token) return html`<${SignIn} reason=${signOutFailure()} />`;
  return html`<${Dashboard} key=${token} ...${route} />`;
}

/** @param {{view: string, query: URLSearchParams}} props */
function Dashboard({ view, query }) {
  const status = usePoll(api.status);
  const signedIn = usePoll(api.session, [Boolean(status.error)], { once: true });
  const session = signedIn.data;
  const health = usePoll(api.health);
  const activity = usePoll(api.activity);
  const samples = useHistory(activity.atMs, activity.data?.total);
  const views = VIEWS.filter(({ needs }) => !needs || session?.allowed.includes(needs));
  const shown = views.find(({ path }) => path === view) ?? views[0];
  const title = query.get("name") || shown.title;
  const main = useRef();
  useLayoutEffect(() => {
    document.title = `${title} · Curve`;
    // The link that led here may be gone, and the keyboard needs a place to continue from.
    main.current?.focus();
    scrollTo(0, 0);
  }, [title]);

  if (status.error?.status === 401) return html`<${SignIn} reason=${status.error.message} />`;
  const report = health.error ? undefined : health.data;
  // Health answers also without a quorum, when the views have nothing current to show.
  const isCurrent = status.data && !status.error;
  const failed = [status, health, activity, signedIn].find(({ error }) => error);
  const content = html`
    <${Actions} session=${session}>
      <${shown.View} status=${status.data} health=${isCurrent ? report : undefined}
          activity=${activity.data} samples=${samples} query=${query}
          pools=${session?.pool ? [session.pool] : status.data?.pools} />
    <//>`;
  return html`
    <${TopBar} views=${views} shown=${shown.path} session=${session} report=${report} />
    <main class="stack" tabindex="-1" ref=${main}>
      <${Problem} error=${failed?.error}>
        The page keeps trying. ${failed?.atMs && `The last answer came at ${clock(failed.atMs)}.`}
      <//>
      ${!isCurrent && report?.findings.length > 0 && html`<${Card} title="Findings"><${Findings} report=${report} /><//>`}
      <div class="stack ${status.error ? "stale" : ""}">
        ${status.data && session ? content : html`<p class="empty">Waiting for the cluster…</p>`}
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
      <div class="row"><img src="assets/logo.svg" alt="" width="26" /><strong>Curve</strong></div>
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
function SignedIn({ user, key_name, role, pool }) {
  const rights = `${role}${pool && ` in pool ${pool}`}`;
  return html`
    <span class="signed-in">
      ${user}<br /><span class="muted">${key_name ? `key ${key_name}` : "cluster secret"}, ${rights}</span>
    </span>`;
}

/** @param {{reason?: string}} props */
function SignIn({ reason }) {
  return html`
    <main class="card sign-in">
      <img src="assets/logo.svg" alt="" width="40" />
      <h1>Sign in to Curve</h1>
      <${Problem} error=${reason && { message: reason }} />
      <p>Run <code>curve dashboard</code> and open the link that it prints.</p>
    </main>`;
}

render(html`<${App} />`, document.getElementById("app"));
