// The habits of MQTT.js. Without a name it lists them.
const { HABITS, Unexpected } = require('./habit.cjs')

for (const subject of ['connecting', 'publishing', 'subscribing', 'full_budget']) require(`./${subject}.cjs`)

if (process.argv.length === 2) {
  for (const [name, { versions, qos, expects }] of HABITS) console.log([name, versions, qos, expects].join('\t'))
} else {
  HABITS.get(process.argv[2]).run().then(
    () => process.exit(0),
    (error) => {
      console.error(error instanceof Unexpected ? error.message : `${error.stack}\n${error.message}`)
      process.exit(1)
    },
  )
}
