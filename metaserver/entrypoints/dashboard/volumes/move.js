// The move of a volume to another pool: the button that begins it, and the card that follows it.

import { Action, useActions } from "../actions.js";
import * as api from "../api.js";
import { html, useEffect } from "../libraries.js";
import { usePoll } from "../poll.js";
import * as parts from "../tasks/parts.js";
import { Choice } from "../widgets/dialog.js";
import { Card } from "../widgets/layout.js";
import { PoolField } from "../widgets/scope.js";

/** @param {string | undefined} claim */
const claimWarning = (claim) =>
  claim &&
  html`<p class="problem warn">It holds the data of the claim ${claim}. Kubernetes does not learn
    of this move, so prefer a VolumeAttributesClass that names the pool.</p>`;

const ACCEPT_RISK = "To accept that, give --accept-risk.";

/**
 * A consent counts only for the refusal that the user has seen, which names the pool and the risks.
 * @param {(acceptRisk: boolean) => Promise<api.Answer>} send
 * @param {string | undefined} seen
 */
async function withConsent(send, seen) {
  try {
    return await send(false);
  } catch (error) {
    if (!error.remedy?.includes(ACCEPT_RISK)) throw error;
    if (error.message === seen) return send(true);
    const remedy = error.remedy.replace(ACCEPT_RISK, "Choose another pool, or accept this.");
    const question = new api.ApiError(error.status, { message: error.message, remedy });
    question.details = html`<${Choice} key=${error.message} name="risk" value=${error.message} label="Accept the risk" />`;
    throw question;
  }
}

/** @param {{volumeId: number, taskId: number, onEnd: (notice?: string) => void}} props */
function EndOfMove({ volumeId, taskId, onEnd }) {
  const { data } = usePoll(() => api.transfers(volumeId));
  useEffect(() => {
    if (!data) return;
    const task = data.find(({ task_id }) => task_id === taskId);
    if (!task) onEnd();
    else if (task.state === "done") onEnd(`Moved ${task.name} to ${task.url}.`);
    else if (task.state === "cancelled") onEnd(parts.cancelledText(task));
  }, [data]);
  return null;
}

/** Returns a function that has the end of a move announced, in whichever view is then open. */
function useFollowMove() {
  const { follow } = useActions();
  return (volumeId, taskId) => {
    if (taskId) follow(taskId, EndOfMove, { volumeId, taskId });
  };
}

/** @type {(volume: api.Answer, pools: string[], followMove: Function) => import("../widgets/dialog.js").Form} */
const move = ({ name, volume_id, pool: old, claim }, pools, followMove) => ({
  needs: "move_volume",
  title: `Move ${name} to another pool`,
  explanation: `The volume and its snapshots leave pool ${old}, and its clones stay there. It can be used meanwhile. Its I/O pauses briefly at the end.`,
  fields: html`<${PoolField} pools=${pools} />${claimWarning(claim)}`,
  verb: "Move",
  async submit({ pool, risk }) {
    const send = (accepts) => api.move({ name, volume_id }, pool, { pool: old, claim }, accepts);
    const { move_id } = await withConsent(send, risk);
    followMove(volume_id, move_id);
    return move_id
      ? `Task ${move_id} moves ${name} to pool ${pool}.`
      : `${name} is in pool ${pool} already.`;
  },
});

/** @param {{volume: api.Answer, pools: string[]}} props A key of one pool has no other. */
export function MoveButton({ volume, pools }) {
  const followMove = useFollowMove();
  const others = pools.filter((pool) => pool !== volume.pool);
  if (volume.move_id || !others.length) return null;
  return html`<${Action} form=${move(volume, others, followMove)}>Move to pool<//>`;
}

/** @param {{volume: api.Answer}} props Also shows the last move if the cluster has given it up. */
export function Move({ volume: { volume_id, move_id } }) {
  const followMove = useFollowMove();
  useEffect(() => followMove(volume_id, move_id), [move_id]);
  const options = { until: () => !move_id };
  const { data } = usePoll(() => api.transfers(volume_id), [volume_id, move_id], options);
  const task = data?.findLast(({ kind }) => kind === "move");
  const isAbandoned = task?.state === "cancelled" && task.error;
  if (!task || !(task.task_id === move_id || isAbandoned)) return null;
  return html`
    <${Card} title="Move to ${task.url}" aside=${html`<div class="row">${parts.buttons(task)}</div>`}>
      <div>${parts.state(task)}</div>
      ${!isAbandoned && parts.progress(task)}
    <//>`;
}
