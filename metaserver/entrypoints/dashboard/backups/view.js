// The view Backups: the named repositories, and the backups in all known repositories or in one.

import { Action } from "../actions.js";
import * as api from "../api.js";
import { html, useState } from "../libraries.js";
import { usePoll } from "../poll.js";
import { Repositories } from "../repositories/list.js";
import { listLink, useWithoutGone } from "../route.js";
import { Search } from "../widgets/search.js";
import * as forms from "./forms.js";
import { Backups } from "./list.js";

/** @param {import("../app.js").ViewProps} props */
export function BackupsView({ pools, query }) {
  // Its credentials stay in this page's memory, until the user leaves the view.
  const [opened, setOpened] = useState();
  const { repository: url = "", search = "" } = Object.fromEntries(query);
  function onOpen(repository) {
    setOpened(repository);
    location.assign(listLink("backups", { repository: repository.url }));
  }
  // A link can name a repository, but only the form makes the metaserver open a new URL.
  const named = /^\w[\w.-]*$/.test(url) ? { url } : undefined;
  const repository = opened?.url === url ? opened : named;
  const lookUp = async () =>
    named && !(await api.repositories()).some(({ name }) => name === url) && url;
  useWithoutGone(usePoll(lookUp, [url]).data === url, listLink("backups", { search }));
  return html`
    <header>
      <h1>${repository ? html`<a href="#/backups">Backups</a> / ${url}` : "Backups"}</h1>
      <${Action} form=${forms.open(onOpen)}>Open a repository<//>
    </header>
    ${!repository && html`<${Repositories} pools=${pools} />`}
    <${Backups} key=${repository?.url} search=${search} repository=${repository}>
      <${Search} search=${search} linkOf=${(search) => listLink("backups", { repository: url, search })}
          label="Search backups" hint="Search by volume or snapshot" />
    <//>`;
}
