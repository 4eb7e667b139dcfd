// What the habits of MQTT.js share: their list, a client with the library's defaults, waiting and checking.
const { setTimeout: sleep } = require('node:timers/promises')
const mqtt = require('mqtt')

const { HABIT_PORT, HABIT_QOS, HABIT_VERSION, HABIT_ROOT: ROOT, HABIT_PATIENCE } = process.env
const qos = Number(HABIT_QOS)
const isV5 = HABIT_VERSION === '5.0'
// The payload that a publisher sends last. When it has arrived, nothing earlier is still on its way.
const END = 'end'
const HABITS = new Map()

class Unexpected extends Error {}

function habit(name, { versions = '3.1.1 5.0', qos = '0 1 2' }, expects, run) {
  HABITS.set(name, { versions, qos, expects, run })
}

function expect(holds, otherwise) {
  if (!holds) throw new Unexpected(otherwise)
}

// Waits for the condition, and gives up when `progress` has stood still for too long.
async function comesTrue(condition, progress = () => 0) {
  for (let last = progress(), since = performance.now(); !condition(); await sleep(2)) {
    if (progress() !== last) [last, since] = [progress(), performance.now()]
    if (performance.now() - since > HABIT_PATIENCE * 1000) return false
  }
  return true
}

const numbers = (count) => Array.from({ length: count }, (_, number) => String(number))

function expectEachOnce(got, sent) {
  const [came, due] = [new Set(got), new Set(sent)]
  const lost = sent.filter((text) => !came.has(text)).length
  const others = [...came].filter((text) => !due.has(text)).length
  const twice = got.length - came.size
  expect(lost + twice + others === 0, `of ${sent.length} messages, ${lost} are missing and ${twice} came again; ${others} others came`)
}

function expectInOrder(got, sent) {
  expectEachOnce(got, sent)
  sent.forEach((due, place) => expect(got[place] === due, `all ${sent.length} messages came, but ${got[place]} before ${due}`))
}

// Returns the client before it is connected. `texts` and `packets` fill with what arrives.
function dial({ name, lasting, websocket, ...options } = {}) {
  if (isV5) options.protocolVersion = 5
  if (name) options.clientId = `${ROOT}-${name}`
  if (lasting) Object.assign(options, { clean: false }, isV5 && { properties: { sessionExpiryInterval: 3600 } })
  const client = mqtt.connect(websocket ? `ws://127.0.0.1:${Number(HABIT_PORT) + 6200}/mqtt` : `mqtt://127.0.0.1:${HABIT_PORT}`, options)
  Object.assign(client, { texts: [], packets: [], connacks: 0 })
  client.on('connect', () => client.connacks++)
  client.on('error', (error) => console.error(`MQTT.js says: ${error.message}`))
  client.on('message', (_, payload, packet) => {
    client.texts.push(String(payload))
    client.packets.push(packet)
  })
  return client
}

async function connect(options) {
  const client = dial(options)
  expect(await comesTrue(() => client.connacks), 'waited in vain for CONNACK')
  return client
}

async function listen(topic, options) {
  const client = await connect(options)
  await client.subscribeAsync(topic, { qos })
  return client
}

// Publishes for the other side of a habit, in batches that every broker takes: Mosquitto drops what exceeds 20 open messages at QoS 2.
async function feed(topic, payloads) {
  const client = await connect()
  const batch = qos === 2 ? 20 : 200
  for (let at = 0; at < payloads.length; at += batch) {
    await Promise.all(payloads.slice(at, at + batch).map((payload) => client.publishAsync(topic, payload, { qos })))
  }
}

// What has arrived when it is so many, or when no more comes.
async function first(client, count) {
  await comesTrue(() => client.texts.length >= count, () => client.texts.length)
  return client.texts
}

async function beforeEnd(client) {
  const came = await comesTrue(() => client.texts.includes(END), () => client.texts.length)
  expect(came, `the last message has not come, after ${client.texts.length} others`)
  return client.texts.slice(0, client.texts.indexOf(END))
}

module.exports = {
  END, HABITS, ROOT, Unexpected, qos, sleep,
  beforeEnd, comesTrue, connect, dial, expect, expectEachOnce, expectInOrder, feed, first, habit, listen, numbers,
}
