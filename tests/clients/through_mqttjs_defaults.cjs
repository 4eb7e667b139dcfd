// An MQTT.js client with its defaults, as Zigbee2MQTT, n8n and many gateways use it, for as long as the test wants.
//
//   through_mqttjs_defaults.cjs PORT VERSION TOPIC NAME
//
// VERSION is 311 or 5. It publishes numbered messages at QoS 1 and 2 to TOPIC/1 and TOPIC/2 all the time, connected or not,
// and listens to TOPIC/orders. After the order `stop` it waits until every message is acknowledged, and says `sent N`.
// Its connections are told: `connected`, `closed`, and `error …` for what the library gives to the program.
//
// To a PUBREL that is sent again because its PUBCOMP was lost, a broker of 5.0 answers "packet identifier not found": the
// library gives that to the callback, and the message arrived.

'use strict'

const mqtt = require('mqtt')

const [port, version, topic, name] = process.argv.slice(2)
const PACE = 100 // milliseconds between messages
const NOT_FOUND = 0x92

const url = `mqtt://127.0.0.1:${port}`
const client = version === '5' ? mqtt.connect(url, { protocolVersion: 5 }) : mqtt.connect(url)
let sent = 0
let open = 0

function acknowledged (error) {
  if (error && error.code !== NOT_FOUND) console.log(`failed: ${error.message}`)
  open -= 1
  if (open === 0 && stopped) console.log(`sent ${sent}`)
}

let stopped = false
const publishing = setInterval(() => {
  sent += 1
  for (const qos of [1, 2]) {
    open += 1
    client.publish(`${topic}/${qos}`, `${name}-${qos}#${sent}#`, { qos }, acknowledged)
  }
}, PACE)

client.on('connect', () => console.log('connected'))
client.on('close', () => console.log('closed'))
client.on('error', (error) => console.log(`error ${error.message}`))
client.on('message', (_topic, payload) => {
  console.log(`order ${payload}`)
  if (payload.toString() !== 'stop' || stopped) return
  stopped = true
  clearInterval(publishing)
  if (open === 0) console.log(`sent ${sent}`)
})
client.subscribe(`${topic}/orders`, (error) => console.log(error ? `failed: ${error.message}` : 'subscribed'))
