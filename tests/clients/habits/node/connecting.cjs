// The beginning and the end of a connection.
const { END, ROOT, qos, beforeEnd, comesTrue, connect, dial, expect, expectEachOnce, expectInOrder, feed, first, habit, listen, numbers } =
  require('./habit.cjs')

const topic = `${ROOT}/events`

habit('publish_before_the_connect_event', {},
  'A program publishes 50 messages before the connect event, and the library keeps them until then. Each arrives once, in order.',
  async () => {
    const reader = await listen(topic)
    const program = dial()
    for (const event of [...numbers(50), END]) program.publish(topic, event, { qos })
    expectInOrder(await beforeEnd(reader), numbers(50))
  })

habit('publish_and_end', {},
  'A script publishes 200 messages, and calls end() in the next line. Each arrives once, in order.',
  async () => {
    const reader = await listen(topic)
    const script = await connect()
    for (const event of [...numbers(200), END]) script.publish(topic, event, { qos })
    script.end()
    expectInOrder(await beforeEnd(reader), numbers(200))
  })

habit('function_that_connects_for_each_call', {},
  'A serverless function connects, publishes and ends in each call, always with one client id. Each of 60 messages arrives once.',
  async () => {
    const reader = await listen(topic)
    for (const event of numbers(60)) {
      const client = await connect({ name: 'function' })
      await client.publishAsync(topic, event, { qos })
      await client.endAsync()
    }
    expectEachOnce(await first(reader, 60), numbers(60))
  })

habit('subscriptions_return_after_a_drop', {},
  'The line drops, and the library connects and subscribes again by itself. The next messages arrive once.',
  async () => {
    const reader = await listen(topic)
    let isSubscribed = false
    reader.on('packetreceive', (packet) => (isSubscribed ||= packet.cmd === 'suback'))
    reader.stream.destroy()
    expect(await comesTrue(() => isSubscribed), 'it has not subscribed again')
    await feed(topic, [...numbers(20), END])
    expectInOrder(await beforeEnd(reader), numbers(20))
  })

habit('line_drops_amid_a_stream', { qos: '1 2' },
  'The line of a reader with a session drops three times amid 600 messages. It misses none, and at QoS 2 it gets none twice.',
  async () => {
    const reader = await listen(topic, { name: 'reader', lasting: true })
    const drops = new Set(['100', '300', '500'])
    reader.on('message', (_, payload) => drops.delete(String(payload)) && setImmediate(() => reader.stream.destroy()))
    await feed(topic, [...numbers(600), END])
    const got = await beforeEnd(reader)
    expectInOrder(qos === 2 ? got : [...new Set(got)], numbers(600))
  })

habit('page_is_reloaded', { qos: '0 1' },
  'A page connects over WebSocket with one client id, and is reloaded ten times. Each time it gets the retained state, then a live one.',
  async () => {
    const backend = await connect()
    await backend.publishAsync(topic, 'state', { qos: 1, retain: true })
    for (let load = 0; load < 10; load++) {
      const page = await listen(topic, { name: 'page', websocket: true })
      backend.publish(topic, END, { qos })
      expectInOrder(await beforeEnd(page), ['state'])
      await page.endAsync(true)
    }
  })
