// Shows one message, with its payload as text, JSON, hex or a picture.

import { h, update } from "./dom.js";
import { button, choice, dialog, download, facts, scrolling } from "./parts.js";
import { metricLines } from "./sparkplug.js";
import { bytes, escapedLines, excerpt, name, span } from "./words.js";

/** Bytes that are shown as text or hex. More would stall the page. */
const SHOWN = 64 * 1024;
/** Deeper JSON is not indented any further. */
const DEEPEST = 20;

/** Pictures by their first bytes. SVG is not among them, since it can have scripts and links. */
const PICTURES = { png: /^\x89PNG/, jpeg: /^\xff\xd8\xff/, gif: /^GIF8/, webp: /^RIFF....WEBP/s };

const binary = (payload) => Array.from(payload, (byte) => String.fromCharCode(byte)).join("");
const hex = (payload) => Array.from(payload, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

export const fromBase64 = (text) => Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** A message of the API, with its payload and correlation data as bytes. */
export function fromJson(message) {
  const payload = message.payload == null ? fromBase64(message.payload_base64) : new TextEncoder().encode(message.payload);
  const correlation = message.properties.correlation_data_base64;
  return { ...message, payload, properties: { ...message.properties, correlation_data: correlation && fromBase64(correlation) } };
}

/** The text of the first bytes, or `null` if they are not UTF-8. */
function textOf(payload, most) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(payload.subarray(0, most), { stream: payload.length > most });
  } catch {
    return null;
  }
}

/** Indents JSON without parsing its numbers, which would round them. `null` if it is no object or list. */
function indented(text) {
  try {
    if (!(JSON.parse(text) instanceof Object)) return null;
  } catch {
    return null;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, DEEPEST))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\}|\[\]|[{}[\],:]|\s+/g, (token) => {
    const [opens, closes] = [/^[{[]$/.test(token), /^[}\]]$/.test(token)];
    depth += opens - closes;
    if (opens || token === ",") return token + line();
    if (closes) return line() + token;
    return token === ":" ? ": " : token.trim();
  });
}

function hexLines(payload) {
  const line = (_, row) => {
    const part = payload.subarray(row * 16, row * 16 + 16);
    return `${(row * 16).toString(16).padStart(4, "0")}  ${hex(part).padEnd(47)}  ${binary(part).replace(/[^ -~]/g, ".")}`;
  };
  return Array.from({ length: Math.ceil(Math.min(payload.length, SHOWN) / 16) }, line).join("\n");
}

/** The beginning of a payload, in one line. */
export const preview = (payload) => excerpt(textOf(payload, 400) ?? hex(payload.subarray(0, 40)), 100);

/** `payload` is bytes; `size` is larger than it if the node has cut it. */
export function showMessage({ topic, payload, size, qos, retain, properties, metrics }, moreFacts = {}) {
  const text = textOf(payload, SHOWN);
  const json = indented(text);
  const picture = Object.keys(PICTURES).find((type) => PICTURES[type].test(binary(payload.subarray(0, 12))));
  const cut = size > Math.min(SHOWN, payload.length) && h("small", `The first ${bytes(Math.min(SHOWN, payload.length))}.`);
  const asText = (lines) => [scrolling("Payload", escapedLines(lines)), cut];
  const forms = {
    Metrics: metrics && (() => asText(metricLines(metrics).join("\n").slice(0, SHOWN))),
    Picture: picture && (() => h("p", h("img", { alt: "The payload", src: `data:image/${picture};base64,${btoa(binary(payload))}` }))),
    JSON: json && (() => asText(json)),
    Text: text != null && (() => asText(text)),
    Hex: () => asText(hexLines(payload)),
  };
  const possible = Object.keys(forms).filter((form) => forms[form]);
  const shown = h("div", forms[possible[0]]());
  const chooser = choice("Show as", "form", Object.fromEntries(possible.map((form) => [form, form])));
  chooser.onchange = (event) => update(shown, forms[event.target.value]());
  const save = button(size > payload.length ? `Download the first ${bytes(payload.length)}` : "Download", () =>
    download("payload.bin", payload),
  );
  dialog(name(topic), (close) => [
    facts({
      QoS: qos,
      Retained: retain ? "yes" : "no",
      Payload: bytes(size),
      ...moreFacts,
      "Content type": properties.content_type && name(properties.content_type),
      "Response topic": properties.response_topic && name(properties.response_topic),
      "Correlation data": properties.correlation_data && preview(properties.correlation_data),
      "Expiry interval": properties.message_expiry && span(properties.message_expiry * 1000),
      "User properties": properties.user?.map(([key, value]) => h("div", name(key), ": ", name(value))),
    }),
    h("div.row", chooser, save, button("Close", close)),
    shown,
  ]);
}
