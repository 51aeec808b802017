// Two tabs in headless Chromium edit the readings while connections drop and the server restarts.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { createInterface } from 'node:readline'
import { pipeline } from 'node:stream'
import { test } from 'node:test'
import { chromium } from 'playwright-core'

/** @import { TestContext } from 'node:test' */
/** @import { Page } from 'playwright-core' */

const root = path.join(import.meta.dirname, '../../..')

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

  /**
   * Returns the URL at which the link accepts connections.
   * @param {TestContext} t
   */
  async listen (t) {
    const proxy = net.createServer(socket => this.#forward(socket))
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
    pipeline(socket, net.connect(this.#port, '127.0.0.1'), socket, () => this.#sockets.delete(socket))
  }

  /** @param {number} port */
  connect (port) {
    this.#port = port
  }

  drop () {
    this.#port = 0
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** @param {TestContext} t */
async function launch (t) {
  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim()
  const browser = await chromium.launch({ executablePath, args: ['--disable-quic', '--disable-background-networking'] })
  t.after(() => browser.close())
  const context = await browser.newContext()
  context.setDefaultTimeout(90_000)
  return context
}

/**
 * @param {Page} tab
 * @param {string} sensor
 * @param {string} value
 */
async function set (tab, sensor, value) {
  await tab.fill('#sensor', sensor)
  await tab.fill('#value', value)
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
    throw new Error(`want ${status} with ${readings}, got:\n${await tab.innerText('body')}`, { cause })
  }
}

test('two tabs', async t => {
  const binary = build(t)
  const server = await startServer(t, binary)
  const browser = await launch(t)
  /** @type {Error[]} */
  const errors = []
  browser.on('weberror', event => errors.push(event.error()))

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
  assert.deepEqual(errors, [])
})
