// A subscriber that is away until the disk budget is full.
const { END, ROOT, qos, beforeEnd, comesTrue, connect, dial, expect, expectInOrder, habit, listen, numbers } = require('./habit.cjs')

const topic = `${ROOT}/photos`
// Together they are three times the budget.
const COUNT = 300
const PADDING = ' '.repeat(10 << 10)

async function expectAll(reader) {
  expectInOrder((await beforeEnd(reader)).map((text) => text.trimEnd()), numbers(COUNT))
}

habit('full_budget_while_the_archive_is_away', { qos: '1 2' },
  'A camera publishes three times the budget at once while its archive is away. It waits, and stays connected. ' +
  'When the archive is back, each message is acknowledged, and reaches the archive and a viewer once, in order.',
  async () => {
    await (await listen(topic, { name: 'archive', lasting: true })).endAsync()
    const [viewer, camera] = [await listen(topic), await connect()]
    const errors = []
    let answered = 0
    for (const number of numbers(COUNT)) {
      camera.publish(topic, number + PADDING, { qos }, (error) => {
        answered++
        if (error) errors.push(error.message)
      })
    }
    // It waits if messages stay open although the broker answers later requests. A handshake at QoS 2 takes two round trips.
    for (let rounds = 0; rounds < 3;) {
      const before = answered
      await camera.unsubscribeAsync(`${ROOT}/nothing`)
      rounds = answered === before ? rounds + 1 : 0
    }
    expect(answered < COUNT, `all ${COUNT} messages were answered, ${errors.length} with an error, although there is room for a third`)
    const archive = dial({ name: 'archive', lasting: true })
    camera.publish(topic, END, { qos })
    await expectAll(archive)
    await expectAll(viewer)
    expect(await comesTrue(() => answered === COUNT), `only ${answered} of ${COUNT} messages were answered`)
    expect(errors.length === 0, `${errors.length} messages have failed: ${errors[0]}`)
    expect(camera.connacks === 1, `the camera has connected ${camera.connacks} times`)
  })
