// The kinds of links, and the keys of a definition that each has.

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
 * @typedef {[key: string, label: string, input: Input, kinds: string[], example: string | null, flag: string]} Field
 */

/**
 * The fields by section. The section without a title is always shown. The node fills this in when it serves the file.
 * @type {Record<string, Field[]>}
 */
export const SECTIONS = {};

/**
 * Throws a node's error again, with the labels of the form in place of the command line's flags.
 * @param {Error} error
 */
export function withLabels(error) {
  const labelled = error.message.replace(/(?<!\S)--([a-z-]+)/g, (flag, word) => {
    const found = Object.values(SECTIONS).flat().find((field) => field[5] === word);
    return found ? `"${found[1]}"` : flag;
  });
  throw new Error(labelled);
}
