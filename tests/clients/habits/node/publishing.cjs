// Programs that publish much, or that wait for answers.
const { randomBytes } = require('node:crypto')
const { END, ROOT, qos, beforeEnd, comesTrue, connect, dial, expect, expectEachOnce, expectInOrder, feed, first, habit, listen, numbers } =
  require('./habit.cjs')

const topic = `${ROOT}/rows`

async function burst(options) {
  const reader = await listen(topic)
  const script = await connect(options)
  for (const row of [...numbers(5000), END]) script.publish(topic, row, { qos })
  await comesTrue(() => reader.texts.includes(END) || script.connacks > 1, () => reader.texts.length)
  expect(script.connacks === 1, `the broker has closed its connection, and ${reader.texts.length} of 5000 messages had come`)
  expectInOrder(await beforeEnd(reader), numbers(5000))
}

habit('burst_in_a_loop', {},
  'A script publishes 5,000 rows in a loop. It stays connected, and each row arrives once, in order.',
  () => burst({}))

habit('burst_with_a_new_session', { qos: '1 2' },
  'The same script has asked for a session that lasts. It stays connected, and each row arrives once, in order.',
  () => burst({ name: 'script', lasting: true }))

habit('await_each_publish', {},
  'A program awaits each of 100 publishes, to ten topics. Each arrives once, in order.',
  async () => {
    const reader = await listen(`${topic}/+`)
    const client = await connect()
    for (const [place, row] of [...numbers(100), END].entries()) await client.publishAsync(`${topic}/${place % 10}`, row, { qos })
    expectInOrder(await beforeEnd(reader), numbers(100))
  })

habit('automatic_topic_aliases', { versions: '5.0' },
  'A gateway lets the library assign topic aliases to 100 topics. Each message arrives with its own topic.',
  async () => {
    const reader = await listen(`${topic}/+`)
    const gateway = await connect({ autoAssignTopicAlias: true })
    const topics = numbers(400).map((number) => `${topic}/${Math.floor(number / 2) % 100}`)
    for (const name of topics) gateway.publish(name, name, { qos })
    gateway.publish(`${topic}/0`, END, { qos })
    const got = await beforeEnd(reader)
    expect(String(got) === String(topics), `${got.length} of 400 messages came, or in another order`)
    got.forEach((text, place) => expect(reader.packets[place].topic === text, `${text} came as ${reader.packets[place].topic}`))
  })

habit('file_in_chunks_over_websocket', {},
  'A page uploads 2 MiB in chunks of 64 KiB. The chunks add up to the file.',
  async () => {
    const [reader, page, file] = [await listen(topic), await connect({ websocket: true }), randomBytes(2 << 20)]
    for (let at = 0; at < file.length; at += 1 << 16) page.publish(topic, file.subarray(at, at + (1 << 16)), { qos })
    page.publish(topic, END, { qos })
    await beforeEnd(reader)
    const got = Buffer.concat(reader.packets.slice(0, -1).map((packet) => packet.payload))
    expect(got.equals(file), `the ${got.length} bytes that came differ from the ${file.length} of the file`)
  })

habit('many_calls_at_once', { versions: '5.0' },
  'A web server has 300 requests open at once, and two services share them. Each gets one answer, with its Correlation Data.',
  async () => {
    for (let count = 0; count < 2; count++) {
      const service = await listen(`$share/${ROOT}/${topic}`)
      service.on('message', (_, payload, { properties: { responseTopic, correlationData } }) =>
        service.publish(responseTopic, payload, { qos, properties: { correlationData } }))
    }
    const responseTopic = `${ROOT}/answers`
    const server = await listen(responseTopic)
    for (const call of numbers(300)) server.publish(topic, call, { qos, properties: { responseTopic, correlationData: Buffer.from(call) } })
    expectEachOnce(await first(server, 300), numbers(300))
    expect(server.packets.every(({ payload, properties }) => payload.equals(properties.correlationData)), 'an answer has the wrong key')
  })

habit('worker_of_a_backlog', { qos: '1 2' },
  'A worker publishes a result for each of 4,000 waiting jobs. It stays connected, and each result arrives once, in order.',
  async () => {
    await (await listen(topic, { name: 'worker', lasting: true })).endAsync()
    await feed(topic, [...numbers(4000), END])
    const office = await listen(`${ROOT}/results`)
    const worker = dial({ name: 'worker', lasting: true })
    worker.on('message', (_, job) => worker.publish(`${ROOT}/results`, job, { qos }))
    expectInOrder(await beforeEnd(office), numbers(4000))
    expect(worker.connacks === 1, `it has connected ${worker.connacks} times`)
  })
