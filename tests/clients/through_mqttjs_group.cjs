// A group of three MQTT.js clients that share one subscription, and a client with a will, across the death of the node
// that holds the one with the will.
//
//   through_mqttjs_group.cjs HOST PORT VERSION COUNT TOPIC HOLDER MEMBER
//
// VERSION is 5: 3.1.1 has no shared subscriptions. HOLDER is the client id of the one with the will, which does not come
// back; MEMBER begins the members' client ids. Members, publisher and watcher keep their sessions, and come back by
// themselves with the same object and its stores.
//
// Asserted: each message at QoS 2 reaches exactly one member, once, and every member gets some (their order is nobody's:
// a group shares it out); the will reaches the watcher exactly once; the will of a client that says DISCONNECT never
// does. Prints `half` half-way and goes on until the holder's connection was lost, `ok` at the end.

'use strict'

const mqtt = require('mqtt')

const [host, port, , countText, topic, holderId, memberId] = process.argv.slice(2)
const count = Number(countText)
const LIMIT = 75000 // milliseconds without progress
const BURST = 20 // messages at once: handshakes are always open
const PACE = 20 // milliseconds between bursts
const MOST = 40000 // messages, should the connection never be lost
const NOT_FOUND = 0x92 // answers a PUBREL that is sent again after its PUBCOMP was lost

function fail (why) {
  console.error(why)
  process.exit(1)
}

function client (clientId, more) {
  const made = mqtt.connect({ host, port: Number(port), clientId, protocolVersion: 5, connectTimeout: 10000, keepalive: 10, ...more })
  made.on('error', (error) => console.error(`${clientId}: ${error.message}`))
  return made
}

const kept = { clean: false, reconnectPeriod: 500, properties: { sessionExpiryInterval: 600 } }
const will = (payload) => ({ topic: `${topic}/will`, payload, qos: 2 })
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
  const wills = []
  const watcher = client(`${memberId}-watcher`, kept)
  watcher.on('message', (_topic, payload) => wills.push(payload.toString()))
  await watcher.subscribeAsync(`${topic}/will`, { qos: 2 })

  const came = [[], [], []]
  const members = []
  for (const [place, numbers] of came.entries()) {
    const member = client(`${memberId}-${place}`, kept)
    member.on('message', (_topic, payload) => numbers.push(Number(payload.toString())))
    await member.subscribeAsync(`$share/${memberId}/${topic}/work`, { qos: 2 })
    members.push(member)
  }

  const polite = client(`${holderId}-polite`, { clean: true, will: will('said goodbye') })
  await until(() => polite.connected, () => 'the polite client connects')
  await polite.endAsync()

  let lost = false
  const holder = client(holderId, { clean: true, reconnectPeriod: 0, will: will('gone') })
  holder.on('close', () => { lost = true })
  await until(() => holder.connected, () => 'the client with the will connects')
  const publisher = client(`${memberId}-publisher`, kept)
  await until(() => publisher.connected, () => 'the publisher connects')

  let number = 0
  let acknowledged = 0
  let enough = null
  while (number !== enough && number < MOST) {
    publisher.publish(`${topic}/work`, String(number), { qos: 2 }, (error) => {
      if (error && error.code !== NOT_FOUND) fail(`a message failed: ${error.message}`)
      acknowledged += 1
    })
    number += 1
    if (number === Math.floor(count / 2)) console.log('half')
    if (number >= count && lost && enough === null) enough = number + Math.floor(count / 2)
    if (number % BURST === 0) await sleep(PACE)
  }
  if (!lost) fail('the connection with the will was not lost')
  await until(() => acknowledged === number, () => `${acknowledged} of ${number} acknowledged`)
  await until(() => wills.length > 0, () => 'the will comes')
  await until(() => new Set(came.flat()).size === number, () => `${new Set(came.flat()).size} of ${number} came`)
  const shares = came.map((numbers) => numbers.length)
  if (came.flat().length !== number) fail(`${number} messages, the members got ${shares}`)
  if (shares.includes(0)) fail(`a member got nothing: ${shares}`)
  if (wills.length !== 1 || wills[0] !== 'gone') fail(`wills: ${wills}`)
  await Promise.all([publisher, watcher, ...members].map((made) => made.endAsync()))
  console.error(`${number} messages, shared ${shares}; one will`)
  console.log('ok')
}

main().catch((error) => fail(error.stack))
