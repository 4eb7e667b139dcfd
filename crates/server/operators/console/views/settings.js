// The settings of the cluster, with their meaning.

import { operator, read } from "../api.js";
import { h } from "../dom.js";
import { live, searchForm } from "../live.js";
import { ask, button, card, field, table } from "../parts.js";
import { planned } from "../plan.js";

const meaning = (text) => text.split("`").map((part, place) => (place % 2 ? h("code", part) : part));

export default function settings(query, signal) {
  const columns = {
    Setting: ({ key, text }) => [h("code", key), h("small", meaning(text))],
    "#Value": (setting) => h(setting.value === setting.default ? "span" : "b", setting.value ?? "never"),
    "#Default": (setting) => h("span.faint", setting.default ?? "never"),
    Actions:
      operator.mayChange &&
      ((one) =>
        h(
          "div.row",
          button("Change", () => edit(one), { "aria-label": `Change ${one.key}` }),
        )),
  };
  const list = live(signal, async (request) => {
    const matches = ({ key, text }) => `${key} ${text}`.toLowerCase().includes(query.search?.toLowerCase() ?? "");
    const found = (await read("settings", {}, request)).settings.filter(matches);
    return table(found, ({ key }) => key, columns, "No setting of the cluster has this text. Node settings are in its quartet.toml.");
  });
  return card(
    null,
    searchForm(query, list.refresh, field("Part of a name or meaning", "search", { type: "search", value: query.search })),
    list,
  );
}

function edit(setting) {
  ask({
    title: h("code", setting.key),
    about: meaning(setting.text),
    fields: field(`New value (empty: ${setting.default ?? "never"})`, "value", { value: setting.value }),
    verb: "Change for the cluster",
    act: ({ value }) => planned("PATCH", "settings", { body: { [setting.key]: value.trim() || "default" } }),
  });
}
