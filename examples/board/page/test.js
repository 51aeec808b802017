// People edit the list in two pages of two nodes, in headless Chromium, on line and off line.
'use strict'
const { test } = require('node:test')
const assert = require('node:assert')
const { spawn, execFileSync } = require('node:child_process')
const { createInterface } = require('node:readline')
const { mkdtempSync } = require('node:fs')
const { tmpdir } = require('node:os')
const path = require('node:path')
const { chromium } = require('playwright-core')

// serve starts the nodes, and returns the addresses of their pages.
async function serve (t) {
  const binary = path.join(mkdtempSync(path.join(tmpdir(), 'board-')), 'board')
  execFileSync('go', ['build', '-o', binary, path.dirname(__dirname)], { cwd: __dirname })
  const board = spawn(binary, ['-page', __dirname, '-http', '127.0.0.1:0,127.0.0.1:0,127.0.0.1:0', '-allow-host', 'board.localhost,alias.test'], { stdio: ['ignore', 'pipe', 'inherit'] })
  t.after(() => board.kill())
  const pages = []
  for await (const line of createInterface({ input: board.stdout })) {
    if (pages.push(line.split(' ')[1]) === 3) return pages
  }
  throw new Error('it ended')
}

// launch starts a browser in which alias.test is a name of this machine.
async function launch (t) {
  const browser = await chromium.launch({ executablePath: execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(), args: ['--disable-quic', '--disable-background-networking', '--host-resolver-rules=MAP alias.test 127.0.0.1'] })
  t.after(() => browser.close())
  return browser
}

const add = async (page, text) => {
  await page.fill('#text', text)
  await page.press('#text', 'Enter')
}
const texts = page => page.$$eval('#list input[type=text]', all => all.map(input => input.value))
const shows = (page, want) => page.waitForFunction(want => {
  const all = [...document.querySelectorAll('#list input[type=text]')].map(input => input.value)
  return JSON.stringify(all) === JSON.stringify(want)
}, want)

test('pages of two nodes, on line and off line', async t => {
  const [first, , third] = await serve(t)
  const browser = await launch(t)
  const [a, b] = [await browser.newPage(), await (await browser.newContext()).newPage()]
  await a.goto(first)
  await b.goto(third)

  await add(a, 'milk <b>&amp;</b>')
  await add(a, 'bread')
  await shows(b, ['milk <b>&amp;</b>', 'bread'])

  await b.check('#offline')
  await add(b, 'apples')
  await b.fill('#list li:first-child input[type=text]', 'oat milk')
  await a.click('#list li:nth-child(2) button')
  await shows(a, ['milk <b>&amp;</b>'])
  await shows(b, ['oat milk', 'bread', 'apples'])

  await b.reload() // what it has written off line is still there
  await shows(a, ['oat milk', 'apples'])
  await shows(b, ['oat milk', 'apples'])

  await a.check('#list li:last-child input[type=checkbox]')
  await b.waitForSelector('#list li:last-child .done')
  assert.deepEqual(await texts(a), await texts(b))
})

test('a page fails over to the other nodes under any allowed name of the host', async t => {
  const pages = await serve(t)
  const ports = pages.map(page => new URL(page).port)
  const browser = await launch(t)
  for (const host of ['localhost', 'board.localhost', 'alias.test']) {
    const page = await (await browser.newContext()).newPage()
    const errors = []
    page.on('pageerror', err => errors.push(err.message))
    const learned = page.waitForEvent('requestfinished', request => request.url().endsWith('/nodes'))
    await page.goto(`http://${host}:${ports[0]}`)
    await learned
    // Each closed connection sends the page to the next node.
    for (let tries = 0; ; tries++) {
      const state = await page.waitForFunction(() => document.getElementById('state').value.match(/^in sync with .*/)?.[0])
      if (!(await state.jsonValue()).endsWith(':' + ports[0])) break
      assert.ok(tries < 5, `the page at ${host} connects only to its first node`)
      await page.check('#offline')
      await page.waitForFunction(() => document.getElementById('state').value.startsWith('offline'))
      await page.uncheck('#offline')
    }
    assert.deepEqual(errors, [])
    await page.close()
  }
})
