'use strict'
// Shows what the nodes of a cluster say of themselves: asks GET nodes again and again.

const pause = 2000 // ms between two questions
const most = 100 // keys that are listed
const get = id => document.getElementById(id)

// make returns an element with attributes and children; strings among these stay text.
function make (name, attributes = {}, ...children) {
  const svg = ['line', 'circle', 'text', 'g', 'title'].includes(name)
  const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name)
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, value)
  e.append(...children)
  return e
}

// span says how long something is, given in milliseconds.
function span (ms) {
  const units = [[86400e3, 'd'], [3600e3, 'h'], [60e3, 'min'], [1e3, 's']]
  for (const [length, unit] of units) {
    if (ms >= length) return `${Math.round(ms / length * (ms < 10 * length ? 10 : 1)) / (ms < 10 * length ? 10 : 1)} ${unit}`
  }
  return `${Math.round(ms)} ms`
}

const since = time => span(Math.max(Date.now() - Date.parse(time), 0))
const count = (n, what) => `${n} ${what}${n === 1 ? '' : 's'}`
const isHere = node => node.State === 'alive' || node.State === 'suspect'
const hasTime = time => time && !time.startsWith('0001')
const milliseconds = nanoseconds => nanoseconds / 1e6

// problems says what is wrong, in sentences, and how bad each is.
function problems (nodes) {
  const all = []
  const say = (level, text) => all.push({ level, text })
  const here = nodes.filter(isHere)
  for (const node of nodes.filter(n => n.State === 'failed')) {
    say('bad', `${node.Name} is down or unreachable, which can delay tombstone collection. If it is permanently lost, retire it.`)
  }
  const listed = new Set(nodes.map(n => n.Name))
  for (const name of new Set(here.flatMap(n => n.WaitingFor || []))) {
    if (!listed.has(name)) say('wait', `Tombstone collection is waiting for ${name}, which is not in the member list. If it is permanently lost, retire it.`)
  }
  for (const node of here) {
    const name = node.Name
    if (node.Error) {
      if (!here.some(n => (n.Unreached || []).includes(name))) say('bad', `${name} is not responding: ${node.Error}`)
      continue
    }
    const away = (node.Members || []).filter(m => m.State === 'failed' && here.some(n => n.Name === m.Name)).map(m => m.Name)
      .concat(node.Unreached || [])
    if (away.length) say('bad', `${name} cannot reach ${away.join(', ')}. Check the network between them.`)
    if (node.ClockAhead) say('bad', `The clock of ${name} is ${span(Math.abs(milliseconds(node.ClockAhead)))} ${node.ClockAhead > 0 ? 'ahead' : 'behind'}.`)
    if (node.Store.Failure) say('bad', `${name} cannot write to its disk and is rejecting writes: ${node.Store.Failure}`)
    for (const s of node.Spaces || []) {
      if (s.Refused) say('bad', `${name} has rejected ${count(s.Refused, 'write')}: the space ${s.Space} is full there, with ${count(s.Updates - s.Tombstones - s.Expired, 'key')} and ${count(s.Bytes, 'byte')}.`)
      if (s.Conflict) say('bad', `The space ${s.Space} has conflicting model types: ${s.Type} at ${name} and ${s.Conflict}.`)
    }
    for (const s of node.FailedSeeds || []) say('bad', `${name} has no peers. It could not join ${s.Seed}: ${s.Cause}`)
    for (const f of node.FailedReloads || []) say('bad', `${name} cannot reload ${f.Source}: ${f.Cause}`)
    if (node.Strangers) say('bad', `${name} has rejected ${count(node.Strangers, 'message')} from nodes with a different key or cluster name.`)
    if (node.Writers) say('wait', `Writes on ${name} are throttled because replication cannot keep up (${node.Writers} waiting).`)
    if (node.Lag && milliseconds(node.Lag.Time) >= 5000) say('wait', `${name} is ${span(milliseconds(node.Lag.Time))} behind, and lacks ${count(node.Lag.Versions, 'version')}.`)
    if (node.CatchUp.From) say('wait', `${name} is catching up from ${node.CatchUp.From}.`)
  }
  return all
}

function showProblems (nodes) {
  const all = problems(nodes)
  if (!all.length) all.push({ level: 'good', text: 'All nodes are responding. No problems found.' })
  get('problems').replaceChildren(...all.map(p => make('li', { class: p.level }, p.text)))
}

const levelOf = node => node.State === 'left' || node.Error || !isHere(node) ? 'bad' : node.Lacks || !node.Clean ? 'wait' : 'good'

// showPicture draws nodes on an ellipse, and a line where two have a connection.
function showPicture (nodes) {
  const place = new Map(nodes.map((node, i) => {
    const angle = 2 * Math.PI * i / nodes.length - Math.PI / 2
    return [node.Name, [nodes.length > 1 ? 125 * Math.cos(angle) : 0, nodes.length > 1 ? 80 * Math.sin(angle) : 0]]
  }))
  const lines = []
  for (const node of nodes) {
    const [x1, y1] = place.get(node.Name)
    for (const peer of node.Links || []) {
      const [x2, y2] = place.get(peer) || []
      if (x2 !== undefined && (node.Name < peer || !nodes.find(n => n.Name === peer).Links?.includes(node.Name))) lines.push(make('line', { x1, y1, x2, y2 }))
    }
  }
  const size = Math.max(7 - nodes.length / 20, 1.5)
  const dots = nodes.map(node => {
    const [x, y] = place.get(node.Name)
    const dot = make('g', { class: levelOf(node) }, make('title', {}, `${node.Name}, ${node.State}`), make('circle', { cx: x, cy: y, r: size }))
    if (nodes.length <= 30) dot.append(make('text', { x, y: y < 0 ? y - size - 4 : y + size + 9 }, node.Name))
    return dot
  })
  get('picture').replaceChildren(...lines, ...dots)
}

// asked is a question that the page's address has: ?space=S&key=K&node=N
let asked = new URLSearchParams(location.search)
if (!asked.has('key')) asked = null

let before = new Map() // by name: what a node had written when

// rate returns how many updates a node writes each second, by two answers.
function rate (node, now) {
  const last = before.get(node.Name)
  before.set(node.Name, { written: node.Written, started: node.Started, at: now })
  if (!last || last.started !== node.Started || now <= last.at) return ''
  return String(Math.round((node.Written - last.written) / (now - last.at) * 10000) / 10)
}

function lacks (node) {
  const { From, Have, Want } = node.CatchUp
  if (!From) return String(node.Lacks)
  return make('span', {}, make('progress', { value: Have, max: Math.max(Want, 1) }), ` ${Want - Have} from ${From}`)
}

// waiting returns how long a node's oldest delete has waited, for which nodes, and why.
function waiting (node) {
  if (!hasTime(node.Oldest)) return []
  const names = node.WaitingFor?.length ? `, waiting for ${node.WaitingFor.join(', ')}` : ''
  return [since(node.Oldest) + names, ...(node.Waiting || []).map(reason => make('div', { class: 'soft' }, reason))]
}

function showNodes (nodes) {
  const now = performance.now()
  get('nodes').tBodies[0].replaceChildren(...nodes.map(node => {
    const cell = (content, level = '') => make('td', { class: level }, content)
    const state = node.State === 'alive' ? '' : ` (${node.State})`
    const name = make('td', {}, make('strong', {}, node.Name), state, make('div', { class: 'soft' }, node.Zone ? `${node.Addr} in ${node.Zone}` : node.Addr))
    if (node.Error || !isHere(node)) return make('tr', {}, name, make('td', { colspan: 6, class: 'bad' }, node.Error || ''))
    const clock = milliseconds(node.ClockAhead)
    return make('tr', {}, name,
      cell(node.News ? span(milliseconds(node.News)) : ''),
      cell(rate(node, now)),
      cell(lacks(node), node.Lacks ? 'wait' : ''),
      cell(clock ? `${clock > 0 ? '+' : '−'}${span(Math.abs(clock))}` : 'OK', clock ? 'bad' : ''),
      make('td', { class: 'text' }, ...waiting(node)),
      cell(node.Store.Failure ? 'failing' : node.Store.Dir ? 'OK' : 'memory only', node.Store.Failure ? 'bad' : ''))
  }))
}

// choose fills a select element, and keeps what was chosen.
function choose (select, names) {
  if (names.join('\n') === [...select.options].map(o => o.value).join('\n')) return false
  const chosen = select.value
  select.replaceChildren(...names.map(name => make('option', { value: name }, name)))
  if (names.includes(chosen)) select.value = chosen
  return true
}

// read returns the answer to a request as JSON, or throws what is wrong.
async function read (path) {
  const response = await fetch(path)
  const answer = await response.json()
  if (!response.ok) throw new Error(answer.error)
  return answer
}

async function showKeys () {
  const space = get('space').value
  if (!space) return
  const query = new URLSearchParams({ prefix: get('prefix').value, limit: most, writers: true, cut: 200 })
  const list = await read(`spaces/${encodeURIComponent(space)}?${query}`)
  get('keys').tBodies[0].replaceChildren(...list.entries.map(e => make('tr', {},
    make('td', { class: 'text' }, e.name),
    make('td', { class: 'text' }, typeof e.value === 'string' ? e.value : JSON.stringify(e.value)),
    make('td', {}, e.writer || ''),
    make('td', {}, e.time ? `${since(e.time)} ago` : ''))))
  get('more').textContent = list.more ? `Showing the first ${most} keys. Enter a prefix to narrow the list.` : list.entries.length ? '' : 'No keys found.'
}

async function look () {
  try {
    const { self, nodes } = await read('nodes')
    showProblems(nodes)
    showPicture(nodes)
    showNodes(nodes)
    choose(get('node'), nodes.map(n => n.Name))
    const own = nodes.find(n => n.Name === self)
    choose(get('space'), (own?.Spaces || []).filter(s => s.Attached).map(s => s.Space))
    await showKeys()
    if (asked) ask(asked)
    asked = null
    get('when').textContent = `${count(nodes.length, 'node')}, as seen by ${self} at ${new Date().toLocaleTimeString()}`
  } catch (err) {
    get('when').textContent = `This node is not responding: ${err.message}`
  }
  setTimeout(look, pause)
}

get('search').addEventListener('input', () => showKeys().catch(err => { get('more').textContent = err.message }))
get('search').addEventListener('submit', event => event.preventDefault())
// ask asks why a node does not show a key, and leaves the question in the page's address.
async function ask (query) {
  for (const name of ['space', 'key', 'node']) get(name).value = query.get(name) || get(name).value
  history.replaceState(null, '', `?${query}`)
  get('answer').textContent = 'Querying the nodes…'
  get('answer').textContent = await read(`explain?${query}`).then(e => e.text, err => err.message)
}

get('explain').addEventListener('submit', event => {
  event.preventDefault()
  ask(new URLSearchParams({ space: get('space').value, key: get('key').value, node: get('node').value }))
})
look()
