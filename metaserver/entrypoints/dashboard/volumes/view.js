// The view Volumes: the list, or one volume.

import { html } from "../libraries.js";
import { VolumeDetail } from "./detail.js";
import { VolumeList } from "./list.js";

/** @param {import("../app.js").ViewProps} props */
export function Volumes({ status, pools, query }) {
  const name = query.get("name");
  const id = Number(query.get("id")) || 0;
  return name || id
    ? html`<${VolumeDetail} key=${id || name} name=${name} id=${id} status=${status}
        pools=${pools} />`
    : html`<${VolumeList} search=${query.get("search") ?? ""} health=${query.get("health") ?? ""}
        pool=${query.get("pool") ?? ""} project=${query.get("project") ?? ""} pools=${pools} />`;
}
