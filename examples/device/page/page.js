// The user interface. The data and the connection belong to the Go program; see ../tab.go.

const status = element('status', HTMLElement)
const error = element('error', HTMLElement)
const editor = element('editor', HTMLFieldSetElement)
const form = element('form', HTMLFormElement)
const sensor = element('sensor', HTMLInputElement)
const value = element('value', HTMLInputElement)
const table = element('readings', HTMLTableElement)

/**
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} type
 */
function element (id, type) {
  const found = document.getElementById(id)
  if (!(found instanceof type)) throw new Error(`#${id} is not an ${type.name}`)
  return found
}

/** @param {string} text */
function showStatus (text) {
  status.textContent = text
}

/** @param {[string, string][]} readings */
function showReadings (readings) {
  editor.disabled = false
  table.replaceChildren()
  for (const [key, reading] of readings) {
    const button = document.createElement('button')
    button.textContent = 'Delete'
    button.ariaLabel = `Delete ${key}`
    button.onclick = () => succeeds(window.device.deleteReading(key))

    const row = table.insertRow()
    for (const content of [key, reading, button]) {
      row.insertCell().append(content)
    }
  }
}

/**
 * Waits for an edit, and shows its error if it fails.
 * @param {Promise<void>} edit
 */
async function succeeds (edit) {
  try {
    await edit
    error.textContent = ''
    return true
  } catch (err) {
    error.textContent = String(err)
    return false
  }
}

form.addEventListener('submit', async event => {
  event.preventDefault()
  if (await succeeds(window.device.setReading(sensor.value, value.value))) {
    form.reset()
    sensor.focus()
  }
})

Object.assign(window, { device: { showStatus, showReadings } })
try {
  const go = new window.Go()
  go.env = { SYNC_URL: new URL('sync', location.href).href }
  const { instance } = await WebAssembly.instantiateStreaming(fetch('device.wasm'), go.importObject)
  showStatus('Connecting…')
  await go.run(instance)
} catch (err) {
  showStatus(`Stopped: ${err}`)
}
editor.disabled = true
