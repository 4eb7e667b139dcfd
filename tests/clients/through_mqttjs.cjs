// Two MQTT.js clients, a publisher and a subscriber, across the death of the node that holds one of them.
//
//   through_mqttjs.cjs HOST PORT VERSION COUNT TOPIC PUBLISHER SUBSCRIBER
//
// VERSION is 311 or 5; the last two are client ids. Both sessions are kept (`clean: false`); both clients come back by
// their own reconnect, with the same object, whose in-memory stores hold the whole session state of both directions:
// what was sent and not completed, and what was received and not released.
//
// To a PUBREL that is sent again because its PUBCOMP was lost, a broker of 5.0 answers "packet identifier not found". MQTT.js
// hands that to the program as an error of `publish`; the handshake is complete, and the message arrived.
//
// Asserted: every message arrives exactly once and in order. Prints `half` half-way and goes on until a connection was
// lost, `ok` at the end.

'use strict'

const mqtt = require('mqtt')

const [host, port, version, countText, topic, publisherId, subscriberId] = process.argv.slice(2)
const count = Number(countText)
const LIMIT = 75000 // milliseconds without progress
const BURST = 20 // messages at once: handshakes are always open
const PACE = 20 // milliseconds between bursts
const MOST = 40000 // messages, should no connection ever be lost

const NOT_FOUND = 0x92

const lost = []
const came = []

function fail (why) {
  console.error(why)
  process.exit(1)
}

function client (clientId) {
  const options = { host, port: Number(port), clientId, clean: false, reconnectPeriod: 500, connectTimeout: 10000, keepalive: 10 }
  const kind = version === '5' ? { protocolVersion: 5, properties: { sessionExpiryInterval: 600 } } : { protocolVersion: 4 }
  const made = mqtt.connect({ ...options, ...kind })
  let connects = 0
  made.on('connect', (connack) => {
    connects += 1
    if (connects > 1 && !connack.sessionPresent) fail(`${clientId}: its session is gone`)
  })
  made.on('close', () => lost.push(clientId))
  made.on('error', (error) => console.error(`${clientId}: ${error.message}`))
  return made
}

const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time))

// `what` tells the progress. While that changes, a slow machine gets more time.
async function until (condition, what) {
  let told, deadline
  while (!condition()) {
    if (what() !== told) [told, deadline] = [what(), Date.now() + LIMIT]
    if (Date.now() > deadline) fail(`waited in vain: ${what()}`)
    await sleep(10)
  }
}

async function main () {
  const subscriber = client(subscriberId)
  subscriber.on('message', (_topic, payload) => came.push(Number(payload.toString())))
  await subscriber.subscribeAsync(topic, { qos: 2 })
  const publisher = client(publisherId)
  await until(() => publisher.connected, () => 'the publisher connects')

  let number = 0
  let acknowledged = 0
  let enough = null
  while (number !== enough && number < MOST) {
    publisher.publish(topic, String(number), { qos: 2 }, (error) => {
      if (error && error.code !== NOT_FOUND) fail(`a message failed: ${error.message}`)
      acknowledged += 1
    })
    number += 1
    if (number === Math.floor(count / 2)) console.log('half')
    if (number >= count && lost.length > 0 && enough === null) enough = number + Math.floor(count / 2)
    if (number % BURST === 0) await sleep(PACE)
  }
  if (lost.length === 0) fail('no connection was lost')
  await until(() => acknowledged === number, () => `${acknowledged} of ${number} acknowledged`)
  await until(() => came.length >= number, () => `${came.length} of ${number} came`)
  if (came.length !== number || came.some((value, place) => value !== place)) {
    fail(`not exactly once and in order: ${came}`)
  }
  const lostNow = lost.join(' ')
  await Promise.all([publisher.endAsync(), subscriber.endAsync()])
  console.error(`${number} messages; lost connections of ${lostNow}`)
  console.log('ok')
}

main().catch((error) => fail(error.stack))
