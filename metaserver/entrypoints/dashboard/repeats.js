// Gives each change its Idempotency-Key. Invariant: a change whose outcome is unknown keeps its key
// while its form is open, so the cluster makes it once however often the user sends it.

const unsettled = new Map();

const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join("-");

// The cluster remembers a refusal too, and would repeat it for the same key after its cause is gone.
const isRefusal = ({ status }) => (status >= 400 && status < 500) || [501, 507].includes(status);

/**
 * @template T
 * @param {unknown[]} change Everything that tells it from another one.
 * @param {(key: string) => Promise<T>} send
 */
export async function once(change, send) {
  const text = JSON.stringify(change);
  if (!unsettled.has(text)) unsettled.set(text, newKey());
  try {
    const answer = await send(unsettled.get(text));
    unsettled.delete(text);
    return answer;
  } catch (error) {
    if (isRefusal(error)) unsettled.delete(text);
    throw error;
  }
}

/** The same change in a later form is meant as a new one. */
export const forgetUnsettled = () => unsettled.clear();
