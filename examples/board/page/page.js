// The page has a replica of the list, as every node has. It reads and writes only that.
'use strict'
const { Doc } = require('crdt')

const doc = new Doc()
const list = doc.createSeq('type', 'item')
const $ = id => document.getElementById(id)

// What was written off line survives when the page is loaded again.
const saved = doc.createWriteStream()
saved.write(localStorage.board || '')
saved.end()

function save () {
  let all = ''
  const dump = doc.createReadStream({ tail: false })
  dump.on('data', line => { all += line })
  dump.on('end', () => { localStorage.board = all })
}

function show () {
  const rows = list.asArray()
  rows.forEach((row, i) => {
    const item = $(row.id) || create(row)
    const [done, text] = item.querySelectorAll('input')
    done.checked = row.get('done')
    text.classList.toggle('done', done.checked)
    if (text.value !== row.get('text')) text.value = row.get('text')
    if ($('list').children[i] !== item) $('list').insertBefore(item, $('list').children[i])
  })
  while ($('list').children.length > rows.length) $('list').lastChild.remove()
}

function create (row) {
  const item = document.createElement('li')
  item.id = row.id
  item.innerHTML = '<input type="checkbox" aria-label="done"><input type="text" aria-label="text"><button aria-label="remove">×</button>'
  const [done, text, remove] = item.children
  done.onchange = () => row.set('done', done.checked)
  text.oninput = () => row.set('text', text.value)
  remove.onclick = () => list.remove(row)
  return item
}

doc.on('row_update', () => { show(); save() })

$('add').onsubmit = event => {
  event.preventDefault()
  if ($('text').value) list.push({ text: $('text').value, done: false })
  $('text').value = ''
}

// The page is a peer of one node at a time. When that ends it goes to the next one.
let nodes = [location.origin]
let socket

function connect () {
  if ($('offline').checked || (socket && socket.readyState < WebSocket.CLOSING)) return
  const node = nodes[0]
  const text = new TextDecoder()
  let stream
  socket = new WebSocket(node.replace('http', 'ws') + '/sync')
  socket.binaryType = 'arraybuffer'
  socket.onopen = () => {
    const to = socket
    stream = doc.createStream()
    stream.on('data', line => to.send(new TextEncoder().encode(line)))
    stream.on('synced', () => { $('state').value = 'in sync with ' + node })
    learnNodes(node)
  }
  socket.onmessage = message => stream.write(text.decode(message.data, { stream: true }))
  socket.onclose = () => {
    if (stream) stream.destroy()
    $('state').value = 'offline: changes are saved locally'
    nodes.push(nodes.shift())
    setTimeout(connect, 500)
  }
}

async function learnNodes (node) {
  const all = await fetch(node + '/nodes').then(response => response.json(), () => nodes)
  // Nodes know an alias, such as a name in /etc/hosts, only from the address that the page uses.
  const aliases = all.map(other => `http://${location.hostname}:${new URL(other).port}`)
  nodes = [...new Set([node, ...all, ...aliases])]
}

$('offline').onchange = () => $('offline').checked ? socket.close() : connect()

show()
connect()
