// The members of the cluster, and its backup.

import { address, change, operator, pageKey, read } from "../api.js";
import { h, update } from "../dom.js";
import { live } from "../live.js";
import { ask, button, card, checkbox, field, table } from "../parts.js";
import { nodeState } from "./overview.js";

const warningsOf = async (answer) => (await answer).warnings?.join(" ");

export default function members(_, signal) {
  const backup = h("div");
  const list = live(signal, async (request) => {
    const cluster = await read("nodes", {}, request);
    const columns = {
      Member: (node) => h("b", node.name),
      State: nodeState,
      Role: (node) => [node.answers ? node.role : "–", !node.voter && ", no vote"],
      Address: (node) => h("code", node.address),
      Actions: operator.mayChange && ((node) => actions(node, cluster)),
    };
    update(backup, backupLink(cluster));
    return [h("h2", cluster.sentence), table(cluster.nodes, (node) => node.name, columns)];
  });
  return [
    card(null, list, operator.mayChange && h("p", button("Add a member", add))),
    card(
      "Backup",
      h("p", "One file with all sessions, messages and settings. ", h("code", "quartet backup restore"), " makes a new cluster of it."),
      backup,
    ),
  ];
}

function backupLink(cluster) {
  if (!operator.mayChange) return h("p.faint", "Your token is read-only.");
  // A browser shows no reason for a download that fails.
  if (!cluster.nodes.some((node) => node.answers && node.role === "leader"))
    return h("p.warning", "No backup can be made while no node leads, since none knows that it has all acknowledged messages.");
  const download = `quartet-${new Date().toISOString().slice(0, 10)}.backup`;
  return h("a.button", { href: address("backup", { page_key: pageKey() }), download }, "Download a backup");
}

function actions(node, cluster) {
  const action = (verb, method, path, about) => {
    const act = () => warningsOf(change(method, `members/${encodeURIComponent(node.name)}${path}`));
    const title = `${verb}: ${node.name}`;
    return button(verb, () => ask({ title, about: `${about} The cluster is ${cluster.sentence}.`, verb, act }), { "aria-label": title });
  };
  return h(
    "div.row",
    node.answers &&
      action("Drain", "POST", "/drain", "Its clients move to other nodes, and its process ends. This page cannot start it again."),
    node.role === "follower" && action("Make leader", "POST", "/lead", "Clients stay connected."),
    node.role === "forming" && action("Replace", "POST", "/replace", "It has an empty disk, and gets the state from the others."),
    node.role !== "leader" && action("Remove", "DELETE", "", "The node leaves the cluster, and can rejoin only with an empty disk."),
  );
}

function add() {
  ask({
    title: "Add a member",
    about: "Start the new node first, with an empty data directory and join = true under [cluster].",
    fields: [
      field("Name", "name", { required: true }),
      field("Cluster address", "address", { required: true, placeholder: "HOST:PORT" }),
      checkbox("Without a vote", "learner"),
    ],
    verb: "Add",
    act: (member) => warningsOf(change("POST", "members", { body: { ...member, learner: Boolean(member.learner) } })),
  });
}
