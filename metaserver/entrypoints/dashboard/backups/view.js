// The view Backups: those in the repositories that the cluster knows, or in another one.

import { Action } from "../actions.js";
import { html, useState } from "../libraries.js";
import * as forms from "./forms.js";
import { Backups } from "./list.js";

export function BackupsView() {
  // Its credentials stay in this page's memory, until the user leaves the view.
  const [repository, setRepository] = useState();
  return html`
    <header>
      <h1>Backups${repository && ` in ${repository.url}`}</h1>
      <${Action} form=${forms.open(setRepository)}>Open a repository<//>
    </header>
    <${Backups} repository=${repository} />`;
}
