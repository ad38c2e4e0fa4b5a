// All views but the Overview, by their paths. The first screen does not wait for these files.

export { BackupsView as backups } from "./backups/view.js";
export { Events as events } from "./events/view.js";
export { Mirrors as mirrors } from "./mirrors/view.js";
export { Pools as pools } from "./pools/view.js";
export { Projects as projects } from "./projects/view.js";
export { Protection as protection } from "./protection/view.js";
export { Shares as shares } from "./shares/view.js";
export { Tasks as tasks } from "./tasks/view.js";
export { Topology as topology } from "./topology/view.js";
export { Trash as trash } from "./trash/view.js";
export { Volumes as volumes } from "./volumes/view.js";
