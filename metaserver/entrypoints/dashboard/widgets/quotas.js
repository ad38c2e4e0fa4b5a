// The quotas and I/O limits that pools and projects share: their fields, and their texts.

import { count, counted, size, throughput } from "../format.js";
import { html } from "../libraries.js";
import { limitsText } from "../volumes/forms.js";
import { Optional } from "./dialog.js";

/** @typedef {import("../api.js").Answer} Answer */

const EXAMPLES = {
  quota: "such as 10TiB",
  used_quota: "such as 4TiB",
  volume_quota: "such as 200",
  default_iops: "such as 1000",
  max_iops: "such as 5000",
  default_bandwidth: "such as 100MiB",
  max_bandwidth: "such as 500MiB",
};

/** @type {(value: number, text: (value: number) => string) => string} */
const orNone = (value, text) => (value ? text(value) : "none");

/** @param {Answer} tenant A pool or a project. */
const settingsOf = ({ quota_bytes, used_quota_bytes, volume_quota, default_qos, max_qos }) => ({
  quota: orNone(quota_bytes, size),
  used_quota: orNone(used_quota_bytes, size),
  volume_quota: orNone(volume_quota, count),
  default_iops: orNone(default_qos.iops, count),
  max_iops: orNone(max_qos.iops, count),
  default_bandwidth: orNone(default_qos.bandwidth, throughput),
  max_bandwidth: orNone(max_qos.bandwidth, throughput),
});

/**
 * @param {Answer} [tenant] Its present settings are the hints.
 * @param {unknown} [ownFields] They follow the quota.
 */
export function quotaFields(tenant, ownFields) {
  const hints = tenant ? settingsOf(tenant) : EXAMPLES;
  const field = (label, name, pattern) =>
    html`<${Optional} label=${label} name=${name} placeholder=${hints[name]} pattern=${pattern} />`;
  const whole = (label, name) => field(label, name, "[0-9]+|none");
  return html`
    ${field("Quota", "quota")}
    <div class="pairs">
      ${ownFields}
      ${field("Used-space quota", "used_quota")}${whole("Volume quota", "volume_quota")}
      ${whole("Default IOPS", "default_iops")}${whole("Maximum IOPS", "max_iops")}
      ${field("Default bandwidth", "default_bandwidth")}${field("Maximum bandwidth", "max_bandwidth")}
    </div>`;
}

/** @param {Record<string, string>} values Of a form with these fields. Empty ones are left out. */
export function settingsBody(values) {
  const body = {};
  for (const [name, text] of Object.entries(values).filter(([, text]) => text)) {
    const [, kind, limit] = name.match(/^(default|max)_(iops|bandwidth)$/) ?? [];
    const amount = text === "none" ? 0 : Number(text);
    if (kind) {
      const value = limit === "bandwidth" && text !== "none" ? text : amount;
      body[`${kind}_qos`] = { ...body[`${kind}_qos`], [limit]: value };
    } else body[name] = name === "volume_quota" ? amount : text;
  }
  return body;
}

/** @type {(tenant: Answer) => string[]} The settings that it has, apart from `quota`. */
export const furtherLimits = ({ used_quota_bytes, volume_quota, default_qos, max_qos }) =>
  [
    used_quota_bytes && `at most ${size(used_quota_bytes)} used`,
    volume_quota && `at most ${counted(volume_quota, "volume")}`,
    limitsText(default_qos) && `by default ${limitsText(default_qos)} for each volume`,
    limitsText(max_qos) && `at most ${limitsText(max_qos)} for each volume`,
  ].filter(Boolean);
