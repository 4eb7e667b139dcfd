// The console's files run in a browser, all others in Node.js. Tests also have functions that they send to a browser.
const { createRequire } = require('node:module')

// The linters are installed outside the clone.
const installed = createRequire(`${process.env.NODE_PATH}/`)
const globals = installed('globals')

module.exports = [
  installed('@eslint/js').configs.recommended,
  { files: ['crates/server/operators/console/**', 'tests/clients/browser/**'], languageOptions: { globals: globals.browser } },
  { ignores: ['crates/server/operators/console/**'], languageOptions: { globals: globals.node } },
]
