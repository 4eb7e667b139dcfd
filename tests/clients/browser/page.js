// Two MQTT.js clients in a browser, a publisher and a subscriber, over WebSocket: every QoS both ways; then a stream at QoS 2
// across the death of the node that holds one of them.
//
// The page's address has what a program's arguments are: ?url=…&version=311|5&count=…&topic=…&publisher=…&subscriber=…
// It says what happens with POST /say: `half` when the stream flows, `ok` at the end, or `fail: …`; what begins with `note:`
// is told and means nothing.
//
// Both sessions are kept, both clients come back by their own reconnect, and find their sessions. To a PUBREL that is sent
// again because its PUBCOMP was lost, a broker of 5.0 answers "packet identifier not found", which MQTT.js hands on as an
// error of `publish`; the handshake is complete, and the message arrived.

'use strict'

const wanted = new URLSearchParams(window.location.search)
const topic = wanted.get('topic')
const count = Number(wanted.get('count'))
const LIMIT = 120000 // milliseconds for each wait
const BURST = 20 // messages at once: handshakes are always open
const PACE = 20 // milliseconds between bursts
const MOST = 40000 // messages, should no connection ever be lost
const NOT_FOUND = 0x92

// One after the other: the order of what is said is the order of what happened.
let said = Promise.resolve()
const say = (line) => { said = said.then(() => fetch('/say', { method: 'POST', body: line })) }
const sleep = (time) => new Promise((resolve) => setTimeout(resolve, time))

async function until (condition, what) {
  const deadline = Date.now() + LIMIT
  while (!condition()) {
    if (Date.now() > deadline) throw new Error(`waited in vain: ${what()}`)
    await sleep(10)
  }
}

const lost = []

function client (clientId) {
  const options = { clientId, clean: false, reconnectPeriod: 500, connectTimeout: 10000, keepalive: 10 }
  const kind = wanted.get('version') === '5'
    ? { protocolVersion: 5, properties: { sessionExpiryInterval: 600 } }
    : { protocolVersion: 4 }
  const made = mqtt.connect(wanted.get('url'), { ...options, ...kind })
  let connects = 0
  made.on('connect', (connack) => {
    connects += 1
    if (connects > 1 && !connack.sessionPresent) say(`fail: ${clientId}: its session is gone`)
  })
  made.on('close', () => lost.push(clientId))
  // It would send a PUBREC of the lost connection first, and so get that message ahead of earlier ones (docs/clients.md).
  made.on('reconnect', () => { made.queue = made.queue.filter(({ packet }) => packet.cmd !== 'pubrec') })
  made.on('error', (error) => say(`note: ${clientId}: ${error.message}`))
  return made
}

/// Every QoS from one client to the other: payloads of no, one and many bytes. QoS 0 comes last: right after the SUBACK, another node
/// may not know the subscription yet, and a message at QoS 0 misses it. After an acknowledged message it knows.
async function each (from, to, name) {
  const came = []
  const take = (_topic, payload, packet) => { if (_topic === name) came.push([packet.qos, payload.length]) }
  to.on('message', take)
  await to.subscribeAsync(name, { qos: 2 })
  const sent = []
  for (const qos of [2, 1, 0]) {
    for (const length of [0, 1, 70000]) {
      await from.publishAsync(name, 'x'.repeat(length), { qos })
      sent.push([qos, length])
      await until(() => came.length === sent.length, () => `QoS ${qos}, ${length} bytes on ${name}`)
    }
  }
  if (JSON.stringify(came) !== JSON.stringify(sent)) throw new Error(`sent ${sent}, came ${came}`)
  await to.unsubscribeAsync(name)
  to.removeListener('message', take)
}

async function main () {
  const publisher = client(wanted.get('publisher'))
  const subscriber = client(wanted.get('subscriber'))
  await until(() => publisher.connected && subscriber.connected, () => 'both connect')
  await each(publisher, subscriber, `${topic}/there`)
  await each(subscriber, publisher, `${topic}/back`)
  if (lost.length > 0) throw new Error(`lost before anything was killed: ${lost}`)

  const came = []
  subscriber.on('message', (_topic, payload) => came.push(Number(payload.toString())))
  await subscriber.subscribeAsync(topic, { qos: 2 })
  let number = 0
  let acknowledged = 0
  let failed = null
  let enough = null
  while (number !== enough && number < MOST) {
    publisher.publish(topic, String(number), { qos: 2 }, (error) => {
      if (error && error.code !== NOT_FOUND) failed = error
      acknowledged += 1
    })
    number += 1
    if (number === Math.floor(count / 2)) say('half')
    if (number >= count && lost.length > 0 && enough === null) enough = number + Math.floor(count / 2)
    if (number % BURST === 0) await sleep(PACE)
  }
  if (lost.length === 0) throw new Error('no connection was lost')
  await until(() => acknowledged === number, () => `${acknowledged} of ${number} acknowledged`)
  if (failed) throw failed
  await until(() => came.length >= number, () => `${came.length} of ${number} came`)
  if (came.length !== number || came.some((value, place) => value !== place)) {
    throw new Error(`not exactly once and in order: ${came}`)
  }
  const names = lost.join(' ')
  await Promise.all([publisher.endAsync(), subscriber.endAsync()])
  say(`note: ${number} messages; lost connections of ${names}; ${navigator.userAgent}`)
  say('ok')
}

main().catch((error) => say(`fail: ${error.stack}`))
