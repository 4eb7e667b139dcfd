// The access list: read it, test it, and load a new version after a preview.

import { change, operator, read } from "../api.js";
import { h } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, choice, empty, field, form, scrolling, state, submit, textArea } from "../parts.js";
import { planned } from "../plan.js";
import { count, escaped, escapedLines } from "../words.js";
import accessHistory from "./access_history.js";

const ACTIONS = { publish: "publish", receive: "receive", subscribe: "subscribe" };
const EXAMPLE = "default deny\nallow everyone all devices/%c/#\n";
/** The list may have a megabyte, and seldom changes. */
const INTERVAL = 10_000;

/** The draft of each operator: its text, and the version that it replaces. It outlives a visit to another view. */
const drafts = new Map();

export const decision = ({ allowed, reason }) => [state(allowed ? "good" : "bad", allowed ? "allowed" : "denied"), " ", escaped(reason)];

export default function access(_, signal) {
  const test = form(
    async (question) => decision(await read("access/decision", question)),
    field("User (empty: anonymous)", "user"),
    field("Client id", "client_id"),
    choice("Action", "action", ACTIONS),
    field("Topic", "topic", { required: true }),
    submit("Test"),
  );
  const draft = h("div");
  function edit(list) {
    const close = () => {
      drafts.delete(operator.name);
      draft.replaceChildren();
    };
    draft.replaceChildren(editor(list, close));
    draft.querySelector("textarea").focus();
  }
  if (drafts.has(operator.name)) edit(drafts.get(operator.name));
  const goBack = async (text) => offer({ text, replaces: (await read("access")).loaded });
  async function render(request) {
    const list = await read("access", {}, request);
    const lines = escapedLines(list.text)
      .trimEnd()
      .split("\n")
      .map((line, place) => `${String(place + 1).padStart(3)}  ${line}`);
    return card(
      list.text ? `In force: ${count(list.rules, "rule")}` : "In force",
      list.text ? scrolling("The ACL in force", lines.join("\n")) : empty("There is no ACL, so every client may do everything."),
      list.owner && h("p", `Its owner is ${escaped(list.owner)}.`),
      operator.mayChange &&
        h(
          "p",
          button("Write a new version", () => edit(list)),
        ),
    );
  }
  return [card("May a client do this?", test), live(signal, render, INTERVAL), draft, accessHistory(signal, goBack)];
}

function editor(list, close) {
  const area = textArea("Rules, in the format of Quartet or Mosquitto", "text", 12, list.text || EXAMPLE);
  const keep = () => void drafts.set(operator.name, { text: area.control.value, loaded: list.loaded });
  area.oninput = keep;
  const readFile = async ({ target: { files } }) => {
    const bytes = new Uint8Array(await files[0].arrayBuffer());
    area.control.value = new TextDecoder({ 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] ?? "utf-8").decode(bytes);
    keep();
  };
  const preview = ({ text }) => offer({ text, replaces: list.loaded }, close);
  const file = field("Or take them from a file", null, { type: "file", onchange: readFile });
  return card("New version", form(preview, area, file, button("Discard", close), submit("Preview the changes")));
}

/** Shows what a version changes, and asks. `body` names the version that it replaces, so that it does not undo the change of another operator. */
async function offer(body, whenLoaded) {
  const { added, removed, rules, empty_groups: groups = [] } = await change("PUT", "access", { body, query: { dry_run: true } });
  const lines = (level, sign, rules) => h(`span.${level}`, rules.map((rule) => `${sign} ${escaped(rule)}\n`).join(""));
  ask({
    title: "Load this version?",
    about: [
      `${added.length} added, ${removed.length} removed. It has ${count(rules, "rule")}, and applies at once to all clients.`,
      !body.text.trim() && h("span.warning", " Without an ACL, every client may do everything."),
      groups.length > 0 && h("span.warning", ` No user is in these groups yet: ${escaped(groups.join(", "))}.`),
    ],
    fields: added.length + removed.length > 0 && h("div.wide", scrolling("Changes", lines("bad", "-", removed), lines("good", "+", added))),
    verb: "Load",
    act: () => planned("PUT", "access", { body }).then(whenLoaded),
  });
}
