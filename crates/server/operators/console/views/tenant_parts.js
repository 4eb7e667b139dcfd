// What the list of tenants and the page of one tenant share.

import { h } from "../dom.js";
import { field, state } from "../parts.js";
import { bytes, number } from "../words.js";

/**
 * @typedef {"connections" | "sessions" | "subscriptions" | "stored_bytes" | "retained_messages" | "retained_bytes"} Quota
 * @typedef {Record<Quota, { used: number, quota: number | null }> & { name: string, state: string, note: string, added: string,
 *   publishes_per_second: number | null, stored_messages: number, users: number, streams: number, queues: number,
 *   qos0_bytes: number | null, link_bytes: number, traffic?: { publishes: number, slowed: number, qos0_bytes: number } }} Tenant
 */

/** @type {[Quota, string][]} */
export const QUOTAS = [
  ["connections", "Connections"],
  ["sessions", "Sessions"],
  ["subscriptions", "Subscriptions"],
  ["stored_bytes", "Stored bytes"],
  ["retained_messages", "Retained messages"],
  ["retained_bytes", "Retained bytes"],
];

export const RATE = "Publishes a second, per node";

export const ABOUT_QUOTAS = "A quota is a number, or a size such as 10GiB. An empty one sets no limit.";

/** From this share of a quota on, the use is marked. */
const NEARLY_FULL = 0.9;

/** @param {Tenant} tenant */
export const standing = (tenant) => state(tenant.state === "enabled" ? "good" : "bad", tenant.state);

/** @type {(tenant: Tenant, key: Quota) => unknown} */
export function use(tenant, key) {
  const [{ used, quota }, words] = [tenant[key], key.endsWith("bytes") ? bytes : number];
  if (quota == null) return words(used);
  return h(used >= NEARLY_FULL * quota ? "strong.warning" : "span", `${words(used)} of ${words(quota)}`);
}

/** A quota as an operator would write it, without rounding. */
function spelled(/** @type {Quota} */ key, /** @type {number} */ quota) {
  const units = key.endsWith("bytes") ? ["KiB", "MiB", "GiB"].filter((_, nth) => quota % 1024 ** (nth + 1) === 0) : [];
  return `${quota / 1024 ** units.length}${units.at(-1) ?? ""}`;
}

/**
 * The inputs for a tenant, and a function for the fields that were changed. The others must not undo the change of another operator.
 * @param {Tenant} [tenant]
 */
export function editor(tenant) {
  const inputs = [
    ...QUOTAS.map(([key, label]) => [key, label, tenant?.[key].quota ? spelled(key, tenant[key].quota) : ""]),
    ["publishes_per_second", RATE, String(tenant?.publishes_per_second ?? "")],
    ["qos0_bytes", "QoS 0 bytes, per node", tenant?.qos0_bytes ? spelled("stored_bytes", tenant.qos0_bytes) : ""],
    ["note", "Note", tenant?.note.replace(/[\r\n]/g, "") ?? ""],
  ];
  /** @param {Record<string, string>} values */
  function changed(values) {
    const edited = inputs.filter(([key, , before]) => values[key] !== before);
    return Object.fromEntries(edited.map(([key]) => [key, key === "note" ? values.note : values[key].trim() || "unlimited"]));
  }
  return { inputs: inputs.map(([key, label, value]) => field(label, key, { value })), changed };
}
