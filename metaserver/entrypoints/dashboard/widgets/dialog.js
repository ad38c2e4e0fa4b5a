// A modal form that sends one request. The browser's <dialog> holds the focus, closes on Escape and
// gives the focus back. A refusal appears in the form, which keeps the user's input.

import { html, useLayoutEffect, useRef, useState } from "../libraries.js";
import { forgetUnsettled } from "../repeats.js";
import { Problem } from "./indicators.js";
import { inFormWords } from "./refusals.js";

/**
 * @typedef {object} Form
 * @property {string} title
 * @property {string} needs The operationId of its route.
 * @property {unknown} explanation
 * @property {unknown} fields
 * @property {string} verb The text of the button.
 * @property {string} [dismissal] The text of the other button, where "Cancel" would be ambiguous.
 * @property {string} [confirmation] For a destructive request: what the user must type first.
 * @property {boolean} [isLasting] Its result stays on the screen until the user dismisses it.
 * @property {(values: Record<string, string>) => Promise<string>} submit Says what it has done.
 */

/** @param {{form: Form, onDone: (message: string) => void, onClose: () => void}} props */
export function FormDialog({ form, onDone, onClose }) {
  const dialog = useRef();
  const [{ isBusy, error }, setRequest] = useState({});
  const [typed, setTyped] = useState("");
  useLayoutEffect(() => dialog.current.showModal(), []);
  useLayoutEffect(() => forgetUnsettled, []);
  useLayoutEffect(() => {
    if (!error) return;
    dialog.current.querySelector(":is(input:not([type=hidden]), select, button):enabled").focus();
    dialog.current.querySelector("footer").scrollIntoView({ block: "nearest" });
  }, [error]);
  const close = () => dialog.current?.close();
  // Back closes it as Escape does: not during its request, whose refusal the user must see.
  useLayoutEffect(() => {
    if (!isBusy) addEventListener("popstate", close);
    return () => removeEventListener("popstate", close);
  });

  async function submit(event) {
    event.preventDefault();
    const values = [...new FormData(event.target)].map(([name, value]) => [name, value.trim()]);
    setRequest({ isBusy: true });
    try {
      const message = await form.submit(Object.fromEntries(values));
      close();
      onDone(message);
    } catch (error) {
      setRequest({ error: { ...inFormWords(error), details: error.details } });
    }
  }

  const { confirmation = "", dismissal = "Cancel" } = form;
  const confirm = html`
    <${Field} label="Type “${confirmation}” to confirm" onInput=${(e) => setTyped(e.target.value)} />`;
  return html`
    <dialog ref=${dialog} aria-label=${form.title} onClose=${onClose}
        onCancel=${(event) => isBusy && event.preventDefault()}>
      <form onSubmit=${submit}>
        <h2>${form.title}</h2>
        <p class="muted">${form.explanation}</p>
        ${form.fields}
        ${confirmation && confirm}
        <${Problem} error=${error}>${error?.details}<//>
        <footer class="row">
          <button type="button" disabled=${isBusy} onClick=${close}>${error?.details ? "Close" : dismissal}</button>
          <button class=${confirmation ? "danger" : "primary"}
              disabled=${isBusy || typed !== confirmation}>${isBusy ? "Working…" : form.verb}</button>
        </footer>
      </form>
    </dialog>`;
}

/** @param {{label: string}} props All other properties go to the input. */
export function Field({ label, ...input }) {
  return html`
    <label>${label}<input required autocomplete="off" spellcheck=${false} ...${input} /></label>`;
}

/** @param {{label: string}} props All other properties go to the input. */
export function Optional({ label, ...input }) {
  return html`<${Field} label="${label} (optional)" required=${false} ...${input} />`;
}

/** @param {{label: string, name: string}} props The form has a value for it only if it is ticked. */
export function Choice({ label, ...input }) {
  return html`<label class="choice"><input type="checkbox" ...${input} />${label}</label>`;
}

/**
 * Goes beside a statement that the form has loaded by itself, so that `submit` can send exactly
 * what was on the screen. Load it once: a text must not change while the user confirms it.
 * @param {{name: string, value: string | number}} props
 */
export const Told = ({ name, value }) => html`<input type="hidden" name=${name} value=${value} />`;

/**
 * @param {{label: string, options: string[][], onChoose: (value: string) => void}} props
 * Each option is a value and its text. All other properties go to the element.
 */
export function Select({ label, options, onChoose, ...select }) {
  return html`
    <label>${label}<select aria-label=${label} onChange=${({ target }) => onChoose?.(target.value)} ...${select}>
      ${options.map(([value, text]) => html`<option key=${value} value=${value}>${text}</option>`)}
    </select></label>`;
}
