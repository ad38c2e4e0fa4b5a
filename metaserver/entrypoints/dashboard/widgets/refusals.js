// Puts a refusal into the words of the open form. The cluster words it for the command line and the
// API, with options, field names and bytes. Invariant: quoted text and whole commands stay as they
// are, because they may hold the user's input.

import { count, size } from "../format.js";

// The names that the forms' inputs have for fields and options of the cluster, where they differ.
const INPUTS = {
  accept_risk: "risk",
  as: "name",
  backup_to: "url",
  keep_backups: "keepBackups",
  label: "labels",
  labels: "key",
  name: "snapshot",
  repository: "url",
  verify_every: "verify",
};

// Advice whose option is not a matter of filling in one field.
const PHRASES = [
  [/,? with --as NAME/, ""],
  [/Give --backup-to another repository/, "Choose another repository"],
  [/(Give|Add) --backup-to( REPOSITORY)?/, "Choose a repository"],
  [/Give --key-file, or --no-encryption for plain backups/, "Choose a repository that has a key"],
  [/Give an interval with --every/, "Choose “At an interval”"],
  [/Give --at or --cron/, "Choose “Daily” or “By a cron line”"],
  [/give --accept-risk, which/, "tick the box above, which"],
  [/A --label/, "A label"],
];

const VERBATIM = /((?<!\w)'[^']*'|`curve [^`]*`|(?<=: )curve .*$)/;
const OPTION = /(?<![\w-])--([a-z][a-z-]*)(?: [A-Z]+\b)?/g;
const INVALID_FIELD = /'(\w+)' in the body: (?:Input|String|List|Value) should /g;
const BYTES = /\b(\d+) bytes\b|(?<=\b(?:to|not|into) )(\d+)(?=[.:])/g;

/** @type {(text: string, change: (part: string) => string) => string} */
const inProse = (text, change) =>
  text
    .split(VERBATIM)
    .map((part, at) => (at % 2 ? part : change(part)))
    .join("");

/** @type {(field: string) => string | undefined} In quotes, if the open form has that field. */
function labelOf(field) {
  const name = field.replaceAll("-", "_");
  const inputs = document.querySelector("dialog form")?.elements;
  const input = inputs?.namedItem(name) ?? inputs?.namedItem(INPUTS[name]);
  const label = input?.labels?.[0]?.firstChild.textContent;
  return label ? `“${label.replace(" (optional)", "")}”` : undefined;
}

/** @param {string} text */
function withLabels(text) {
  const named = text.replace(INVALID_FIELD, (_, field) => `${labelOf(field) ?? "A value"} should `);
  return inProse(named, (prose) =>
    PHRASES.reduce((reworded, [phrase, words]) => reworded.replace(phrase, words), prose)
      .replace(OPTION, (option, field) => labelOf(field) ?? option)
      .replace(/`(\w+)`/g, (code, field) => labelOf(field) ?? code),
  );
}

/** @param {string} message Sizes that would read alike when rounded stay exact. */
function withUnits(message) {
  if (!/\d bytes\b/.test(message)) return message;
  const amounts = new Set([...message.matchAll(BYTES)].map(([text]) => Number.parseInt(text, 10)));
  const areDistinct = new Set([...amounts].map(size)).size === amounts.size;
  const written = (bytes) => (areDistinct ? size(bytes) : `${count(bytes)} B`);
  return inProse(message, (prose) =>
    prose.replace(BYTES, (text) => written(Number.parseInt(text, 10))),
  );
}

/** @param {string} remedy Leaves out each alternative that needs an option which the form lacks. */
function withoutOptions(remedy) {
  const isPossible = (text) => inProse(text, (prose) => prose.replace(OPTION, "")) === text;
  const sentences = remedy.split(/(?<=\.) (?=[A-Z`])/).map((sentence) => {
    if (isPossible(sentence)) return sentence;
    const clauses = sentence.split(/(?=; |, or )/);
    const kept = clauses.filter(isPossible).join("");
    const start = kept.replace(/^(?:; |, or )(.)/, (_, first) => first.toUpperCase());
    return start.replace(/([^.])$/, "$1.");
  });
  return sentences.filter(Boolean).join(" ") || remedy;
}

/** @param {{message: string, remedy?: string}} error */
export const inFormWords = ({ message, remedy = "" }) => ({
  message: withUnits(withLabels(message)),
  remedy: withoutOptions(withLabels(remedy)),
});
