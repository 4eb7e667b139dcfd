// The part of MQTT 5.0 that the page needs: one connection over the node's WebSocket, with a session that ends with it.

import { address, pageKey } from "./api.js";

const [CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE, SUBACK] = [1, 2, 3, 4, 5, 6, 7, 8, 9];
const [PINGREQ, DISCONNECT] = [12, 14];
/** Seconds. Browsers run the timers of a hidden page only once a minute. */
const KEEP_ALIVE = 120;
/** Milliseconds between two pings, and for each answer. */
const PATIENCE = 15_000;
const RETAIN_AS_PUBLISHED = 8;
/** The user property of CONNECT with which a message that finds no room is refused, and does not wait. */
const REFUSE_WHEN_FULL = ["when-full", "refuse"];

/** A browser does not say why. */
const NOT_OPENED =
  "The WebSocket failed. If the other views work: a proxy must pass WebSockets, a node has at most 16 watches and traces, " +
  "and a sign-in at another port may have to be repeated here.";

const REASONS = {
  0x81: "the topic or a property is not valid",
  0x82: "the topic or a property is not valid",
  0x83: "there is no such stream or position",
  0x87: "it is not allowed",
  0x8f: "the filter or the start is not valid",
  0x90: "clients may not publish to this topic",
  0x95: "the message is too large",
  0x97: "a limit is reached",
  0x9e: "the console does not join shared subscriptions and work queues, since it would take messages from their members",
};

const refusal = (code) => Object.assign(new Error(`Refused: ${REASONS[code] ?? "see the node's log"} (0x${code.toString(16)}).`), { code });

const utf8 = (text) => [...new TextEncoder().encode(text)];
const u16 = (value) => [value >> 8, value & 255];
const variable = (value) => (value < 128 ? [value] : [(value & 127) | 128, ...variable(value >> 7)]);
const withLength = (parts) => [variable(parts.flat(Infinity).length), parts];

function string(text) {
  const encoded = utf8(text);
  if (encoded.length > 0xffff) throw new Error("A topic or property has at most 65,535 bytes.");
  return [u16(encoded.length), encoded];
}

class Reader {
  constructor(bytes) {
    this.rest = bytes;
  }
  take(count) {
    const taken = this.rest.subarray(0, count);
    this.rest = this.rest.subarray(count);
    return taken;
  }
  number(size) {
    return this.take(size).reduce((sum, byte) => sum * 256 + byte, 0);
  }
  /** NaN if it is incomplete. */
  variable() {
    const [byte = NaN] = this.take(1);
    return byte & 128 ? (byte & 127) + 128 * this.variable() : byte;
  }
  binary() {
    return this.take(this.number(2));
  }
  string() {
    return new TextDecoder("utf-8", { ignoreBOM: true }).decode(this.binary());
  }
}

/** The properties of a message: their identifiers, how they are read, and how they are written. */
const PROPERTIES = {
  payload_is_utf8: [0x01, (reader) => reader.number(1)],
  message_expiry: [0x02, (reader) => reader.number(4), (value) => [u16(value >>> 16), u16(value & 0xffff)]],
  content_type: [0x03, (reader) => reader.string(), string],
  response_topic: [0x08, (reader) => reader.string(), string],
  correlation_data: [0x09, (reader) => reader.binary(), string],
  user: [0x26, (reader) => [reader.string(), reader.string()], (pair) => pair.map(string)],
};

function readProperties(reader) {
  const properties = {};
  while (reader.rest.length) {
    const found = reader.number(1);
    const [name, [, read]] = Object.entries(PROPERTIES).find(([, [id]]) => id === found);
    if (name === "user") (properties.user ??= []).push(read(reader));
    else properties[name] = read(reader);
  }
  return properties;
}

function writeProperties({ user, ...others }) {
  const all = [...Object.entries(others).filter(([, value]) => value), ...user.map((pair) => ["user", pair])];
  return withLength(all.map(([name, value]) => [PROPERTIES[name][0], PROPERTIES[name][2](value)]));
}

/** It makes one request at a time, so all have the packet identifier 1. */
export class MqttConnection {
  #socket = new WebSocket(address("mqtt").href.replace(/^http/, "ws"), ["mqtt", `quartet-page-key.${pageKey()}`]);
  #input = new Uint8Array();
  #end;
  #answered;
  #onMessage;
  /** Resolves with an error that says why the connection has ended. */
  ended = new Promise((resolve) => (this.#end = resolve));

  /** Connects, runs `work`, and disconnects after it or with the signal. */
  static async use(signal, onMessage, work) {
    const connection = new MqttConnection();
    const socket = connection.#socket;
    let hasOpened = false;
    const lost = () => connection.#end(new Error(hasOpened ? "The connection to the node is lost." : NOT_OPENED));
    const pings = setInterval(() => connection.#send(PINGREQ << 4), PATIENCE);
    connection.#onMessage = onMessage;
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      hasOpened = true;
      connection.#send(CONNECT << 4, string("MQTT"), 5, 2, u16(KEEP_ALIVE), writeProperties({ user: [REFUSE_WHEN_FULL] }), string(""));
    };
    socket.onmessage = ({ data }) => connection.#read(new Uint8Array(data));
    socket.onclose = lost;
    signal.addEventListener("abort", lost);
    try {
      await connection.#answer();
      return await work(connection);
    } finally {
      signal.removeEventListener("abort", lost);
      clearInterval(pings);
      connection.#send(DISCONNECT << 4);
      socket.close();
    }
  }

  subscribe(filter, qos) {
    this.#send((SUBSCRIBE << 4) | 2, u16(1), 0, string(filter), qos | RETAIN_AS_PUBLISHED);
    return this.#answer();
  }

  /** Returns the reason code of the acknowledgement. */
  async publish({ topic, payload, qos, retain, properties }) {
    this.#send((PUBLISH << 4) | (qos << 1) | retain, string(topic), qos ? u16(1) : [], writeProperties(properties), utf8(payload));
    const code = qos && (await this.#answer());
    if (qos === 2) {
      this.#send((PUBREL << 4) | 2, u16(1));
      await this.#answer();
    }
    return code;
  }

  #send(first, ...body) {
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(new Uint8Array([first, withLength(body)].flat(Infinity)));
  }

  async #answer() {
    const timer = setTimeout(() => this.#end(new Error("The node does not answer.")), PATIENCE);
    const code = await Promise.race([new Promise((resolve) => (this.#answered = resolve)), this.ended]);
    clearTimeout(timer);
    if (code instanceof Error) throw code;
    if (code >= 0x80) throw refusal(code);
    return code;
  }

  #read(chunk) {
    const joined = new Uint8Array(this.#input.length + chunk.length);
    joined.set(this.#input);
    joined.set(chunk, this.#input.length);
    for (const reader = new Reader(joined); ;) {
      this.#input = reader.rest;
      const [first, length] = [reader.number(1), reader.variable()];
      if (!(length <= reader.rest.length)) return;
      this.#packet(first, reader.take(length).slice());
    }
  }

  #packet(first, body) {
    const type = first >> 4;
    if (type === PUBLISH) this.#message(first, new Reader(body));
    else if (type === PUBREL) this.#send(PUBCOMP << 4, body[0], body[1]);
    else if (type === CONNACK) this.#answered(body[1]);
    else if (type === SUBACK) this.#answered(body.at(-1));
    else if ([PUBACK, PUBREC, PUBCOMP].includes(type)) this.#answered(body[2] ?? 0);
    else if (type === DISCONNECT && body[0] in REASONS) this.#end(refusal(body[0]));
  }

  #message(first, reader) {
    const [qos, topic] = [(first >> 1) & 3, reader.string()];
    if (qos) this.#send((qos === 1 ? PUBACK : PUBREC) << 4, u16(reader.number(2)));
    const properties = readProperties(new Reader(reader.take(reader.variable())));
    this.#onMessage({ topic, qos, retain: Boolean(first & 1), properties, payload: reader.rest, size: reader.rest.length });
  }
}
