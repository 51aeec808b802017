'use strict'
// Shows the nodes' reports of their own health, by polling GET nodes.

const pause = 2000 // ms between two polls
const timeout = 15000 // ms to wait for a response
const most = 100 // keys or groups that are listed
const maxNames = 4 // names in one sentence
const maxAlike = 3 // problems of one kind that are listed without a summary
const maxRing = 8 // nodes in a picture with links
const maxDetailed = 40 // nodes in a cluster whose healthy nodes are all named
const groupSpace = 'scuttlebutt.groups' // group.Space, which a node with a group.Host has attached
const get = id => document.getElementById(id)

// make returns an element with attributes and children; strings among these stay text.
function make (name, attributes = {}, ...children) {
  const svg = ['line', 'circle', 'text', 'g', 'title'].includes(name)
  const e = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name)
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, value)
  e.append(...children)
  return e
}

// span formats a duration that is given in milliseconds.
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

const compare = new Intl.Collator('en', { numeric: true }).compare
const zoneName = zone => zone || 'No zone'
const shorten = (text, length) => text.length <= length ? text : `${text.slice(0, Math.floor((length - 1) / 2))}…${text.slice(-Math.ceil((length - 1) / 2))}`
const listNames = (names, count = names.length) => names.slice(0, maxNames).join(', ') + (count > maxNames ? ` and ${count - maxNames} more` : '')

// groupBy returns a Map from each key to its items, in their original order.
function groupBy (items, keyOf) {
  const groups = new Map()
  for (const item of items) {
    const key = keyOf(item)
    if (!groups.has(key)) groups.set(key, [])
    groups.get(key).push(item)
  }
  return groups
}

// levels lists the levels of health, most urgent first. A node that has left or is retired is gone.
const levels = ['bad', 'wait', 'good', 'gone']
const byLevel = (a, b) => levels.indexOf(a.level) - levels.indexOf(b.level)
const byZone = (a, b) => !a.Zone - !b.Zone || compare(a.Zone || '', b.Zone || '')
const byName = (a, b) => compare(a.Name, b.Name)
const isUnhealthy = node => node.level === 'bad' || node.level === 'wait'
const isLagging = node => milliseconds(node.Lag?.Time) >= 5000

// problemNames holds the short names of the kinds in View.Problems.
const problemNames = new Map(Object.entries({
  alone: 'Failed to join', incomplete: 'Incomplete', isolated: 'Isolated', limit: 'Near a limit', link: 'Cannot connect', loopback: 'Loopback address', name: 'Duplicate name', refill: 'Missing data', seed: 'Seed missing'
}))

// findProblems returns the current faults, most urgent first. Each has a level, a short name for its
// kind, the names of the affected nodes, and a sentence. A problem must end with its fault, so none may
// depend on a cumulative counter.
function findProblems (nodes) {
  const all = []
  const here = nodes.filter(isHere)
  const live = new Set(here.map(n => n.Name))
  const listed = new Set(nodes.map(n => n.Name))
  const unreached = new Set(here.flatMap(n => n.Unreached || []))
  const cuts = []
  const minority = here.filter(n => n.MajorityLost).map(n => n.Name)
  if (minority.length) {
    const text = `The majority is lost on ${listNames(minority)}, so deleted keys are not collected. ` +
      'Bring the missing nodes back, or call Retire (kv retire NAME) for each that is gone for good, or RetireUnreachable if all are. ' +
      'If a retired node returns, deleted keys can come back. ' +
      'Config.ExcludeAfter (kv -exclude-after), if set, excludes them automatically.'
    all.push({ level: 'bad', kind: 'Majority lost', names: minority, text })
  }
  for (const node of nodes) {
    const name = node.Name
    const say = (level, kind, text) => all.push({ level, kind, names: [name], text })
    if (node.State === 'failed' && !node.Retired) say('bad', 'Down', `${name} is down or unreachable, which can delay tombstone collection. Retire it only if it is permanently lost, or deleted keys can come back.`)
    if (!isHere(node)) continue
    if (node.Error) {
      say('bad', 'Not responding', `${name} is not responding: ${unreached.has(name) ? 'other nodes cannot connect to it.' : node.Error}`)
      continue
    }
    const failed = (node.Members || []).filter(m => m.State === 'failed' && live.has(m.Name)).map(m => m.Name)
    const away = [...new Set([...failed, ...(node.Unreached || [])])].filter(peer => live.has(peer)).sort(compare)
    if (away.length) cuts.push({ name, away })
    if (node.ClockAhead) say('bad', 'Wrong clock', `The clock of ${name} is ${span(Math.abs(milliseconds(node.ClockAhead)))} ${node.ClockAhead > 0 ? 'ahead' : 'behind'}.`)
    if (node.Store.Failure) say('bad', 'Disk failing', `${name} cannot write to its disk and is rejecting writes: ${node.Store.Failure}`)
    for (const s of node.Spaces || []) {
      if (s.Full) say('bad', 'Space full', `${name} has no room for new data: the space ${s.Space} is full there, with ${count(s.Updates - s.Tombstones - s.Expired, 'key')} and ${count(s.Bytes, 'byte')}.`)
      if (s.Conflict && here.some(n => s.Conflict.endsWith(` at ${n.Name}`))) say('bad', 'Type conflict', `The space ${s.Space} has conflicting model types: ${s.Type} at ${name} and ${s.Conflict}.`)
    }
    for (const p of node.Problems || []) say(p.Kind === 'seed' || p.Kind === 'limit' ? 'wait' : 'bad', problemNames.get(p.Kind) || 'Network problem', `${name} reports: ${p.Text}`)
    // A node that reports problems includes its failed seeds, unless they may just be starting.
    for (const s of (!node.Problems && node.FailedSeeds) || []) say('bad', 'Failed to join', `${name} has no peers. It could not join ${s.Seed}: ${s.Cause}`)
    for (const f of node.FailedReloads || []) say('bad', 'Reload failing', `${name} cannot reload ${f.Source}: ${f.Cause}`)
    if (node.RecentStrangers) say('wait', 'Foreign traffic', `In the last minute, ${name} rejected ${count(node.RecentStrangers, 'message')} from nodes with a different key or cluster name.`)
    if (node.State === 'suspect') say('wait', 'Suspect', `${name} has missed a probe, and may be down.`)
    if (node.Writers) say('wait', 'Throttled', `Writes on ${name} are throttled because replication cannot keep up (${node.Writers} waiting).`)
    if (isLagging(node)) say('wait', 'Behind', `${name} is ${span(milliseconds(node.Lag.Time))} behind, and lacks ${count(node.Lag.Versions, 'version')}.`)
    if (node.Debt?.length) say('wait', 'In debt', `${name} may have missed deletes or writes of ${listNames(node.Debt)}. It keeps working, and the debt ends by itself.`)
    if (node.CatchUp.From) say('wait', 'Catching up', `${name} is catching up from ${node.CatchUp.From}.`)
  }
  for (const same of groupBy(cuts, cut => JSON.stringify(cut.away)).values()) {
    const names = same.map(cut => cut.name)
    all.push({ level: 'bad', kind: 'Cannot reach peers', names, text: `${listNames(names)} cannot reach ${listNames(same[0].away)}. Check the network between them.` })
  }
  for (const name of new Set(here.flatMap(n => n.WaitingFor || []))) {
    if (!listed.has(name)) all.push({ level: 'wait', kind: 'Blocking collection', names: [name], text: `Tombstone collection is waiting for ${name}, which is not in the member list. An offline client needs no action. Retire a node only if it is permanently lost, or deleted keys can come back.` })
  }
  return all.sort(byLevel)
}

// assess gives each node its level, and the kinds of its problems.
function assess (nodes, problems) {
  for (const node of nodes) {
    const own = problems.filter(p => p.names.includes(node.Name))
    node.level = own[0]?.level || (isHere(node) ? 'good' : 'gone')
    node.kinds = [...new Set(own.map(p => p.kind))]
  }
}

const statusOf = node => node.kinds.join(', ') || (isHere(node) ? 'Healthy' : node.State === 'left' ? 'Left' : 'Retired')

const expanded = new Map() // the groups that the user has opened or closed, by ID

// toggle returns a button that shows or hides elements. The choice and the focus survive a refresh.
function toggle (id, label, elements, initially) {
  const button = make('button', { type: 'button', class: 'toggle', id }, ...label)
  const show = open => {
    button.setAttribute('aria-expanded', open)
    for (const e of elements) e.hidden = !open
  }
  show(expanded.get(id) ?? initially)
  button.addEventListener('click', () => {
    expanded.set(id, !(expanded.get(id) ?? initially))
    show(expanded.get(id))
  })
  return button
}

// showProblems lists the problems. Many of one kind are folded under a summary.
function showProblems (problems) {
  const items = [...groupBy(problems, p => p.kind)].flatMap(([kind, alike]) => {
    if (alike.length <= maxAlike) return alike.map(p => make('li', { class: p.level }, p.text))
    const names = [...new Set(alike.flatMap(p => p.names))]
    const list = make('ul', {}, ...alike.map(p => make('li', {}, p.text)))
    const label = [make('strong', {}, `${kind} (${count(names.length, 'node')}):`), ` ${listNames(names)}`]
    return make('li', { class: alike[0].level }, toggle(`problem:${encodeURIComponent(kind)}`, label, [list], false), list)
  })
  if (!items.length) items.push(make('li', { class: 'good' }, 'All nodes are responding. No problems found.'))
  get('problems').replaceChildren(...items)
}

// describeZone says how many of a zone's nodes are healthy, not counting those that are gone.
const describeZone = nodes => `${nodes.filter(n => n.level === 'good').length} of ${nodes.filter(n => n.level !== 'gone').length} healthy`

// labelLength returns how many characters of a name fit in a picture of a given width.
const labelLength = width => width < 760 ? 13 : 24

// dot draws a node. An unhealthy one has a mark, so that color is not the only sign.
function dot (node, x, y, ...labels) {
  const links = node.Links?.length ? `\nLinks to ${node.Links.join(', ')}` : ''
  return make('g', { class: node.level }, make('title', {}, `${node.Name}: ${statusOf(node)}${links}`), make('circle', { cx: x, cy: y, r: 8 }),
    ...(isUnhealthy(node) ? [make('text', { x, y: y + 4, class: 'mark' }, node.level === 'bad' ? '×' : '!')] : []), ...labels)
}

// drawRing draws a few nodes on an ellipse, with those of a zone next to each other, and a line for
// each link.
function drawRing (nodes, width) {
  const margin = nodes.some(n => n.Zone) ? 48 : 32 // for the labels
  const rx = nodes.length > 1 ? Math.min(width / 2 - 60, 280) : 0
  const ry = nodes.length > 2 ? 45 + 8 * nodes.length : 0
  const place = new Map(nodes.map((node, i) => {
    const angle = 2 * Math.PI * i / nodes.length - (nodes.length > 2 ? Math.PI / 2 : Math.PI)
    return [node.Name, [Math.round(width / 2 + rx * Math.cos(angle)), Math.round(margin + ry + ry * Math.sin(angle))]]
  }))
  const lines = nodes.flatMap((a, i) => nodes.slice(i + 1).filter(b => a.Links?.includes(b.Name) || b.Links?.includes(a.Name)).map(b => {
    const [[x1, y1], [x2, y2]] = [place.get(a.Name), place.get(b.Name)]
    return make('line', { x1, y1, x2, y2 })
  }))
  const dots = nodes.map(node => {
    const [x, y] = place.get(node.Name)
    const top = y < margin + ry ? y - margin + 18 : y + 24
    const zone = node.Zone ? [make('text', { x, y: top + 15, class: 'middle soft' }, shorten(node.Zone, labelLength(width)))] : []
    return dot(node, x, y, make('text', { x, y: top, class: 'middle' }, shorten(node.Name, labelLength(width))), ...zone)
  })
  return { shapes: [...lines, ...dots], height: Math.max(...[...place.values()].map(([, y]) => y)) + margin }
}

// drawGrid draws many nodes as rows of dots, in one block for each zone, with unhealthy nodes first.
function drawGrid (nodes, width) {
  const named = nodes.length <= maxDetailed
  const length = Math.min(Math.max(...nodes.map(n => n.Name.length)), labelLength(width))
  const [cell, row] = named ? [28 + 8 * length, 24] : [20, 20]
  const columns = Math.max(Math.floor(width / cell), 1)
  const shapes = []
  let height = 0
  for (const [zone, members] of groupBy(nodes, n => n.Zone || '')) {
    const title = nodes.some(n => n.Zone) ? `${shorten(zoneName(zone), 20)}: ` : ''
    shapes.push(make('text', { x: 0, y: height + 14, class: 'soft' }, title + describeZone(members)))
    members.sort(byLevel).forEach((node, i) => {
      const [x, y] = [9 + i % columns * cell, height + 32 + Math.floor(i / columns) * row]
      shapes.push(dot(node, x, y, ...(named ? [make('text', { x: x + 12, y: y + 4 }, shorten(node.Name, length))] : [])))
    })
    height += 32 + Math.ceil(members.length / columns) * row
  }
  return { shapes, height }
}

// showPicture draws the cluster. One unit is one pixel, so that text has the same size on any screen.
function showPicture (nodes) {
  const picture = get('picture')
  const width = picture.parentElement.clientWidth
  const sorted = [...nodes].sort((a, b) => byZone(a, b) || byName(a, b))
  const { shapes, height } = (nodes.length <= maxRing ? drawRing : drawGrid)(sorted, width)
  picture.setAttribute('viewBox', `0 0 ${width} ${height}`)
  picture.replaceChildren(...shapes)
}

// asked holds the key to explain from the page's URL, if any: ?space=S&key=K&node=N
let asked = new URLSearchParams(location.search)
if (!asked.has('key')) asked = null

let before = new Map() // by name: what a node had written when

// rate returns how many updates a node writes per second, computed from two of its reports.
function rate (node, now) {
  const last = before.get(node.Name)
  before.set(node.Name, { written: node.Written, started: node.Started, at: now })
  if (!last || last.started !== node.Started || now <= last.at) return ''
  return String(Math.round((node.Written - last.written) / (now - last.at) * 10000) / 10)
}

function lacks (node) {
  const { From, Have, Want } = node.CatchUp
  if (!From) return String(node.Lag?.Versions || 0)
  return make('span', {}, make('progress', { value: Have, max: Math.max(Want, 1) }), ` ${Want - Have} from ${From}`)
}

// awaited returns the nodes that hold up a node's collection. Without a majority, those are the missing
// ones, because the healthy members are only waiting for them too.
function awaited (node) {
  if (!node.MajorityLost) return node.WaitingFor
  const reasons = new Set((node.Waiting || []).map(reason => reason.replace(/, and counts toward the majority.*/, '')))
  const missing = node.WaitingFor.filter(name => reasons.has(`${name} is unreachable`) || reasons.has(`${name} has not reported, and seems to have failed`))
  return missing.length ? missing : node.WaitingFor
}

// waiting returns how long a node's oldest delete has waited, for which nodes, and why.
function waiting (node) {
  if (!hasTime(node.Oldest)) return []
  const names = node.WaitingFor?.length ? `, waiting for ${listNames(awaited(node))}` : ''
  const reasons = node.Waiting || []
  if (!reasons.length) return [since(node.Oldest) + names]
  const list = make('div', { class: 'soft' }, ...reasons.map(reason => make('div', {}, reason)))
  return [toggle(`waiting:${encodeURIComponent(node.Name)}`, [since(node.Oldest) + names], [list], false), list]
}

// reserve returns the size of a node's reserve of tombstones, and the nodes that it serves.
function reserve (node) {
  if (!node.Reserve?.Tombstones) return []
  const kib = bytes => Math.ceil(bytes / 1024).toLocaleString('en')
  const { Tombstones, Bytes, MaxBytes, Nodes } = node.Reserve
  const size = `${Tombstones.toLocaleString('en')} in reserve (${kib(Bytes)} of ${kib(MaxBytes)} KiB)`
  return [make('div', { class: 'soft' }, node.Away ? `${size} for ${listNames(Nodes, node.Away)}` : size)]
}

// labeledRow returns a row for a table. A narrow screen shows each cell after the first two with its
// column's name.
function labeledRow (table, ...cells) {
  const headings = get(table).tHead.rows[0].cells
  cells.forEach((td, i) => { if (i >= 2 && td.textContent) td.dataset.label = headings[i].textContent })
  return make('tr', {}, ...cells)
}

// nodeRow returns a node's row.
function nodeRow (node, now) {
  const headings = get('nodes').tHead.rows[0].cells
  const cell = (level, ...content) => make('td', { class: level }, ...content)
  const cells = [
    cell('name', make('strong', {}, node.Name), ' ', make('div', { class: 'soft' }, node.Zone ? `${node.Addr} in ${node.Zone}` : node.Addr || ''), ' ',
      node.Release ? make('div', { class: 'soft' }, `release ${node.Release}`) : ''),
    cell(`status ${node.level}`, statusOf(node))
  ]
  if (node.Error || !isHere(node)) return make('tr', {}, ...cells, make('td', { colspan: headings.length - cells.length }))
  const clock = milliseconds(node.ClockAhead)
  cells.push(
    cell('', node.News ? span(milliseconds(node.News)) : ''),
    cell('', rate(node, now)),
    cell(isLagging(node) || node.CatchUp.From ? 'text wait' : '', lacks(node)),
    cell(clock ? 'bad' : '', clock ? `${clock > 0 ? '+' : '−'}${span(Math.abs(clock))}` : 'OK'),
    cell(node.Store.Failure ? 'bad' : '', node.Store.Failure ? 'failing' : node.Store.Dir ? 'OK' : 'memory only'),
    cell('text', ...waiting(node), ...reserve(node)))
  return labeledRow('nodes', ...cells)
}

// showNodes lists the unhealthy nodes, then the healthy ones of each zone, and then those that are gone.
function showNodes (nodes) {
  const table = get('nodes')
  const now = performance.now()
  const sorted = [...nodes].sort((a, b) => byLevel(a, b) || byZone(a, b) || byName(a, b))
  const zoned = nodes.some(n => n.Zone)
  const groups = groupBy(sorted, n => isUnhealthy(n) ? 'Unhealthy' : n.level === 'gone' ? 'Left or retired' : !zoned ? 'Healthy' : n.Zone ? `Healthy in ${n.Zone}` : 'Healthy, without a zone')
  table.replaceChildren(table.tHead, ...[...groups].map(([title, members]) => {
    const rows = members.map(node => nodeRow(node, now))
    const open = nodes.length <= maxDetailed || isUnhealthy(members[0])
    const button = toggle(`group:${encodeURIComponent(title)}`, [`${title} (${members.length})`], rows, open)
    return make('tbody', {}, make('tr', { class: 'group' }, make('th', { colspan: table.tHead.rows[0].cells.length, scope: 'rowgroup' }, button)), ...rows)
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

// read returns the JSON response to a request, or throws an error that says what went wrong.
async function read (path) {
  // The page's address may contain a user name and a password, which fetch rejects.
  const url = new URL(path, location.origin + location.pathname)
  const response = await fetch(url, { signal: AbortSignal.timeout(timeout) })
  if (response.ok) return response.json()
  if (response.status === 401) throw new Error('access was denied. Reload the page to sign in again.')
  const answer = await response.json().catch(() => null) // a proxy may respond with text
  throw new Error(answer?.error || `status ${response.status}`)
}

// mergedTypes holds the types whose values have no single writer.
const mergedTypes = new Set(['counter', 'list', 'set', 'text'])

async function showKeys () {
  const space = get('space').value
  if (!space) return
  const query = new URLSearchParams({ prefix: get('prefix').value, limit: most, writers: true, cut: 200 })
  const list = await read(`spaces/${encodeURIComponent(space)}?${query}`).catch(err => ({ entries: [], error: err.message }))
  get('keys').tBodies[0].replaceChildren(...list.entries.map(e => labeledRow('keys',
    make('td', { class: 'text' }, ...(e.name_base64 ? [make('i', {}, 'base64: '), e.name_base64] : [e.name])),
    make('td', { class: 'text' }, e.encoding ? make('i', {}, `${e.encoding}: `) : '', typeof e.value === 'string' ? e.value : JSON.stringify(e.value)),
    make('td', { class: 'text' }, e.writer || (mergedTypes.has(list.type) ? make('i', {}, 'merged from all writers') : '')),
    make('td', {}, e.time ? `${since(e.time)} ago` : ''),
    make('td', {}, e.expires ? new Date(e.expires).toLocaleString() : ''))))
  get('more').textContent = list.error || (list.more ? `Showing the first ${most} keys. Enter a prefix to narrow the list.` : list.entries.length ? '' : 'No keys found.')
}

// groupRow returns the row of a group. Only a live holder can serve its data.
function groupRow ({ name, members }) {
  const serving = members.filter(m => m.live && m.holder).length
  const [level, status] = !serving ? ['bad', 'No live holder'] : serving < members.length ? ['wait', `${serving} of ${members.length} ready`] : ['good', 'Healthy']
  const names = members.map(m => m.name + (!m.live ? ' (down)' : !m.holder ? ' (syncing)' : ''))
  return labeledRow('groups', make('td', { class: 'text' }, name), make('td', { class: level }, status), make('td', { class: 'text' }, names.join(', ')))
}

async function showGroups () {
  if (get('groups-section').hidden) return
  const query = new URLSearchParams({ prefix: get('group-prefix').value, limit: most })
  const list = await read(`groups?${query}`).catch(err => ({ groups: [], error: err.message }))
  get('groups').tBodies[0].replaceChildren(...list.groups.map(groupRow))
  get('more-groups').textContent = list.error || (list.more ? `Showing the first ${most} groups. Enter a prefix to narrow the list.` : list.groups.length ? '' : 'No groups found.')
}

async function look () {
  try {
    const { cluster, self, nodes } = await read('nodes')
    if (!nodes.length) throw new Error('it has stopped.')
    const focused = document.activeElement?.id
    const problems = findProblems(nodes)
    assess(nodes, problems)
    showProblems(problems)
    showPicture(nodes)
    showNodes(nodes)
    if (focused) get(focused)?.focus({ preventScroll: true })
    document.body.classList.remove('stale')
    document.title = get('cluster').textContent = cluster ? `Cluster ${cluster}` : 'Cluster' // a load balancer may pick an older node
    get('when').textContent = `${count(nodes.length, 'node')}, as seen by ${self} at ${new Date().toLocaleTimeString()}`
    choose(get('node'), nodes.map(n => n.Name).sort(compare))
    const own = nodes.find(n => n.Name === self)
    const spaces = (own?.Spaces || []).filter(s => s.Attached).map(s => s.Space)
    choose(get('space'), spaces.filter(name => name !== groupSpace))
    get('groups-section').hidden = !spaces.includes(groupSpace)
    if (asked) ask(asked)
    asked = null
    await Promise.all([showGroups(), showKeys()])
  } catch (err) {
    showProblems([{ level: 'bad', text: `Cannot query the node that serves this page: ${err.message}` }])
    document.body.classList.add('stale')
  }
  setTimeout(look, pause)
}

get('search').addEventListener('input', showKeys)
get('group-search').addEventListener('input', showGroups)
for (const id of ['search', 'group-search']) get(id).addEventListener('submit', event => event.preventDefault())

// ask explains why a node does not show a key, and records the query in the page's URL.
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
