// The view Volumes: the list, or one volume.

import { html } from "../libraries.js";
import { VolumeDetail } from "./detail.js";
import { VolumeList } from "./list.js";

/** @param {import("../app.js").ViewProps} props */
export function Volumes({ status, pools, query }) {
  const name = query.get("name");
  return name
    ? html`<${VolumeDetail} key=${name} name=${name} status=${status} />`
    : html`<${VolumeList} search=${query.get("search") ?? ""} health=${query.get("health") ?? ""}
        pools=${pools} />`;
}
