// Two tabs edit the readings while connections fail and the server restarts. The test runs in
// Chromium and in Firefox.
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { chromium, firefox } from 'playwright-core'

/** @import { TestContext } from 'node:test' */
/** @import { Browser, Page } from 'playwright-core' */

const root = path.join(import.meta.dirname, '../../..')
const timeout = 90_000

/**
 * Builds the page with the documented commands, and returns the path of a new server binary.
 * @param {TestContext} t
 */
function build (t) {
  const readme = readFileSync(path.join(root, 'examples/README.md'), 'utf8')
  const commands = readme.match(/^GOOS=js [^`]*?(?=^go run )/m)
  assert.ok(commands, 'examples/README.md has no commands that build the page')
  execFileSync('sh', ['-ec', commands[0]], { cwd: root })

  const dir = mkdtempSync(path.join(tmpdir(), 'device-'))
  t.after(() => rmSync(dir, { recursive: true }))
  execFileSync('go', ['build', '-o', dir, './examples/device'], { cwd: root })
  return path.join(dir, 'device')
}

/**
 * @param {TestContext} t
 * @param {string} binary
 */
async function startServer (t, binary) {
  const child = spawn(binary, ['-http', '127.0.0.1:0'], { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => child.kill())
  for await (const line of createInterface({ input: child.stdout })) {
    return { child, port: Number(line.split(':').at(-1)) }
  }
  throw new Error('the server exited without an address')
}

/** A TCP proxy that stands for the network of one tab. */
class Link {
  /** @type {Set<net.Socket>} */
  #sockets = new Set()
  #port = 0 // of the server, or 0 while the link is down
  #silent = false
  #proxy = net.createServer(socket => this.#forward(socket))

  /**
   * Returns the URL at which the link accepts connections.
   * @param {TestContext} t
   */
  async listen (t) {
    const proxy = this.#proxy
    t.after(() => proxy.close())
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    const { port } = /** @type {net.AddressInfo} */ (proxy.address())
    return `http://127.0.0.1:${port}`
  }

  /** @param {net.Socket} socket */
  #forward (socket) {
    if (this.#port === 0) {
      socket.destroy()
      return
    }
    this.#sockets.add(socket)
    socket.on('close', () => this.#sockets.delete(socket))
    if (this.#silent) {
      socket.on('error', () => {}) // the browser may reset a connection that it abandons
      socket.resume()
      return
    }

    const server = net.connect(this.#port, '127.0.0.1')
    this.#relay(socket, server)
    this.#relay(server, socket)
  }

  /**
   * Passes on data and the end of a connection, unless the link is silent.
   * @param {net.Socket} from
   * @param {net.Socket} to
   */
  #relay (from, to) {
    from.on('data', data => {
      if (!this.#silent) to.write(data)
    })
    from.on('error', () => {}) // a close event follows
    from.on('close', () => {
      if (!this.#silent) to.end()
    })
  }

  /** @param {number} port */
  connect (port) {
    this.#port = port
    this.#silent = false
  }

  /** Discards all traffic. A connection that begins during the silence never gets an answer. */
  silence () {
    this.#silent = true
  }

  reset () {
    for (const socket of this.#sockets) socket.resetAndDestroy()
  }

  async nextConnection () {
    await once(this.#proxy, 'connection', { signal: AbortSignal.timeout(timeout) })
  }

  drop () {
    this.#port = 0
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** @param {string} program */
function which (program) {
  const { status, stdout } = spawnSync('which', [program], { encoding: 'utf8' })
  assert.equal(status, 0, `${program} is not in the PATH`)
  return stdout.trim()
}

// The browsers resolve no names and use no proxy, so that they reach only the test's servers.
const launchers = {
  Chromium: () => chromium.launch({
    executablePath: which('chromium'),
    args: [
      '--disable-quic',
      '--disable-background-networking',
      '--no-proxy-server',
      '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'
    ]
  }),
  Firefox: () => firefox.launch({
    channel: 'moz-firefox', // an ordinary Firefox, instead of Playwright's patched one
    executablePath: which('firefox-esr'),
    firefoxUserPrefs: {
      'network.dns.disabled': true,
      'network.trr.mode': 5, // no DNS over HTTPS
      'network.proxy.type': 0,
      'network.captive-portal-service.enabled': false,
      'network.connectivity-service.enabled': false
    }
  })
}

/** Runs in a tab before the page does, and fills window.sockets. */
function recordSockets () {
  window.sockets = []
  window.WebSocket = class extends WebSocket {
    /** @param {string | URL} url */
    constructor (url) {
      super(url)
      window.sockets.push(this)
    }
  }
}

/**
 * @param {TestContext} t
 * @param {() => Promise<Browser>} launcher
 */
async function launch (t, launcher) {
  const browser = await launcher()
  t.after(() => browser.close())
  const context = await browser.newContext()
  context.setDefaultTimeout(timeout)
  await context.addInitScript(recordSockets)
  return context
}

/**
 * @param {Page} tab
 * @param {string} sensor
 * @param {string} value
 */
async function set (tab, sensor, value) {
  await tab.fill('#sensor', sensor)
  await tab.press('#value', 'ControlOrMeta+a') // in Firefox, fill can fail to replace a number
  await tab.keyboard.type(value)
  await tab.press('#value', 'Enter')
}

/**
 * Waits until a tab shows a status, and exactly the given readings.
 * @param {Page} tab
 * @param {string} status
 * @param {string[]} readings
 */
async function shows (tab, status, readings) {
  try {
    await tab.getByRole('status').getByText(status).waitFor()
    await tab.waitForFunction(want => {
      const rows = [...document.querySelectorAll('tr')]
      return rows.map(row => `${row.cells[0].textContent}=${row.cells[1].textContent}`).join() === want
    }, readings.join())
  } catch (cause) {
    const got = await tab.innerText('body', { timeout: 10_000 }).catch(() => 'a frozen tab')
    throw new Error(`want ${status} with ${readings}, got:\n${got}`, { cause })
  }
}

/**
 * @param {TestContext} t
 * @param {string} binary
 * @param {() => Promise<Browser>} launcher
 */
async function twoTabs (t, binary, launcher) {
  const server = await startServer(t, binary)
  const browser = await launch(t, launcher)
  /** @type {Error[]} */
  const errors = []
  browser.on('weberror', event => {
    // Firefox reports each failed connection along with the page's uncaught exceptions.
    const failedConnection = /connection to (the server at )?ws:\/\//.test(event.error().message)
    if (!failedConnection) errors.push(event.error())
  })

  const open = async () => {
    const link = new Link()
    link.connect(server.port)
    const tab = await browser.newPage()
    await tab.goto(await link.listen(t))
    return { tab, link }
  }
  const a = await open()
  const b = await open()

  // Edits reach the other tab, as plain text.
  await set(a.tab, '<b>attic</b>', '18')
  await set(b.tab, 'cellar', '9')
  for (const { tab } of [a, b]) await shows(tab, 'Online', ['<b>attic</b>=18', 'cellar=9'])

  await set(a.tab, 'cellar', '1e30')
  await a.tab.getByRole('alert').getByText('too large').waitFor()

  // Both tabs edit while one is cut off. The later delete beats the offline write.
  b.link.drop()
  await set(b.tab, '<b>attic</b>', '19')
  await set(b.tab, 'garden', '-2')
  await a.tab.getByLabel('Delete <b>attic</b>').click()
  await set(a.tab, 'cellar', '10')
  await shows(a.tab, 'Online', ['cellar=10'])
  await shows(b.tab, 'Offline', ['<b>attic</b>=19', 'cellar=9', 'garden=-2'])
  b.link.connect(server.port)
  for (const { tab } of [a, b]) await shows(tab, 'Online', ['cellar=10', 'garden=-2'])

  // The server restarts empty, and the tabs refill it.
  server.child.kill()
  assert.deepEqual(await once(server.child, 'exit'), [0, null])
  for (const { link } of [a, b]) link.drop()
  await set(a.tab, 'garden', '3')
  const restarted = await startServer(t, binary)
  for (const { link } of [a, b]) link.connect(restarted.port)
  await shows(b.tab, 'Online', ['cellar=10', 'garden=3'])

  // A reloaded tab starts empty, so it shows what the server has.
  await a.tab.close()
  await b.tab.reload()
  await shows(b.tab, 'Online', ['cellar=10', 'garden=3'])

  // The link goes silent until the tab gives up. The connection then fails while it is closing.
  b.link.silence()
  await set(b.tab, 'garden', '4')
  await b.tab.waitForFunction(() => window.sockets.some(s => s.readyState === WebSocket.CLOSING))
  b.link.reset()
  await shows(b.tab, 'Offline', ['cellar=10', 'garden=4'])

  // The link returns, but one dial gets no answer. The tab must close that socket, and dial again.
  b.link.reset()
  await b.link.nextConnection()
  b.link.connect(restarted.port)
  await shows(b.tab, 'Online', ['cellar=10', 'garden=4'])
  const live = await b.tab.evaluate(() => window.sockets.filter(s => s.readyState <= WebSocket.OPEN).length)
  assert.equal(live, 1, `the tab has ${live} live sockets, want 1`)

  // The edit from the outage has reached the server.
  await b.tab.reload()
  await shows(b.tab, 'Online', ['cellar=10', 'garden=4'])
  assert.deepEqual(errors, [])
}

test('two tabs', async t => {
  const binary = build(t)
  for (const [name, launcher] of Object.entries(launchers)) {
    await t.test(name, t => twoTabs(t, binary, launcher))
  }
})
