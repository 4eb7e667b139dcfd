// The kinds of links, and the keys of a definition that each has. `check_options` in the crate `link` has the same rules.

/** For each kind: its name, the schemes of its URL, and an example. */
export const KINDS = {
  postgresql: { title: "To PostgreSQL", schemes: /^postgres(ql)?:/i, example: "postgresql://app@db/plant" },
  kafka: { title: "To Kafka", schemes: /^kafkas?:/i, example: "kafka://kafka-1,kafka-2" },
  http: { title: "To an HTTP server", schemes: /^https?:/i, example: "https://hooks.example/in" },
  mqtt: { title: "To and from a broker", schemes: /^(mqtt|ws)s?:/i, example: "mqtts://user@hub.example" },
  local: { title: "To topics of this cluster", schemes: /^local:/i, example: "local://" },
  from: { title: "From Kafka", schemes: /^kafkas?:/i, example: "kafka://kafka-1,kafka-2" },
};

/**
 * @typedef {keyof typeof KINDS} Kind
 * @typedef {"text" | "code" | "lines" | "number" | "flag" | string[]} Input A list has the values of a choice.
 * @typedef {[key: string, label: string, input: Input, kinds: string[], example?: string]} Field
 */

const except = (/** @type {Kind[]} */ ...kinds) => Object.keys(KINDS).filter((kind) => !kinds.some((other) => other === kind));
const [BATCHING, PUBLISHING] = [except("mqtt", "local", "from"), ["mqtt", "local", "from"]];

/**
 * The fields by section. The section without a title is always shown.
 * @type {Record<string, Field[]>}
 */
export const SECTIONS = {
  "": [
    ["to", "Target", "text", except("from", "local")],
    ["from", "Source", "text", ["from"]],
    ["password_secret", "Name of the secret with its password", "text", except("local")],
    ["filters", "Topic filters", "lines", except("from"), "plant/#"],
    ["remote_filters", "Filters at the other broker", "lines", ["mqtt"], "orders/#"],
    ["table", "Table", "text", ["postgresql"], "the link's name"],
    ["columns", "Further columns", "lines", ["postgresql"], "celsius:numeric=json.temperature"],
    ["kafka_topic", "Kafka topic", "text", ["kafka", "from"], "the link's name"],
    ["kafka_key", "Record key", "text", ["kafka"], "{topic}"],
    ["topic", "Topic to publish to", "text", ["local", "from"], "alarms/{topic.2}"],
    ["local_prefix", "Prefix in this cluster", "text", ["mqtt"]],
    ["remote_prefix", "Prefix at the other broker", "text", ["mqtt"]],
    ["method", "Method", ["POST", "PUT", "PATCH", "DELETE", "GET"], ["http"]],
    ["format", "Format", ["batch", "single", "lines"], ["http"]],
    ["content_type", "Content type", "text", ["http"]],
  ],
  "Filter and transform": [
    ["where", "Only if (jq)", "code", except(), ".celsius > 90"],
    ["each", "For each element of (jq)", "code", except("mqtt"), ".readings"],
    ["body", "New payload (jq)", "code", except("postgresql"), "{topic: $topic, celsius}"],
    ["decode", "Decode", ["sparkplug"], except("mqtt", "from")],
    ["rebirth", "Ask edge nodes for rebirths", "flag", except("mqtt", "from")],
    ["no_seq_check", "Trust a birth across a break in seq", "flag", except("mqtt", "from")],
  ],
  Delivery: [
    ["from_stream", "Read from the stream", "text", except("from")],
    ["since", "Start in the stream", "text", except("from"), "earliest"],
    ["batch", "Messages in a batch", "number", except("mqtt")],
    ["linger", "Wait for a batch to fill", "text", BATCHING, "0s"],
    ["patience", "Wait for a flaky target", "text", BATCHING, "15min"],
    ["order", "Keep the order of each", ["tenant", "link"], except()],
    ["all_tenants", "Reach the topics of all tenants", "flag", except()],
    ["derive_keys", "Send derived keys and message ids", "flag", except()],
    ["pass_deletions", "Deletions bypass the filter and the new payload", "flag", ["mqtt", "local", "kafka"]],
    ["time_zone", "Time zone", "text", ["postgresql"], "the database's"],
    ["upsert", "Key columns for upserts", "lines", ["postgresql"]],
    ["skip_columns", "Standard columns to leave alone", "lines", ["postgresql"]],
    ["headers", "Headers", "lines", ["http"], "X-Topic={topic}"],
    ["kafka_compression", "Compression", ["gzip", "snappy", "lz4", "zstd"], ["kafka"]],
    ["kafka_tombstones", "An empty payload deletes its key", "flag", ["kafka"]],
    ["kafka_escape", "Escape fields in the Kafka topic", "flag", ["kafka"]],
    ["kafka_from_beginning", "Also read existing records", "flag", ["from"]],
    ["client_id", "Client id", "text", ["mqtt"]],
    ["state_topic", "State topic", "text", ["mqtt"]],
    ["maximum_qos", "Maximum QoS", "number", PUBLISHING, "2"],
    ["no_retain", "Clear the RETAIN flag", "flag", PUBLISHING],
  ],
  "TLS and names of secrets": [
    ["authority_secret", "Secret with the CAs", "text", except("local")],
    ["certificate_secret", "Secret with the certificate", "text", except("local")],
    ["key_secret", "Secret with its key", "text", except("local")],
    ["url_secret", "Secret with the whole URL", "text", ["http"]],
    ["header_secrets", "Secret headers", "lines", ["http"], "X-Api-Key=SECRET"],
    ["alpn", "ALPN", "text", ["mqtt"]],
    ["no_host_check", "Do not check the host name", "flag", ["mqtt"]],
  ],
};

/**
 * Throws a node's error again, with the labels of the form in place of the command line's flags.
 * @param {Error} error
 */
export function withLabels(error) {
  const labelled = error.message.replace(/(?<!\S)--([a-z-]+)/g, (flag, word) => {
    const name = word.replaceAll("-", "_");
    const found = Object.values(SECTIONS).flat().find(([key]) => [name, `${name}s`, `from_${name}`].includes(key));
    return found ? `"${found[1]}"` : flag;
  });
  throw new Error(labelled);
}
