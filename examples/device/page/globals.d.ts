interface Window {
  /** The functions that ../tab.go exports. */
  device: {
    setReading(key: string, value: string): Promise<void>
    deleteReading(key: string): Promise<void>
  }

  /** Every WebSocket that the tab has created. Only test.js defines it. */
  sockets: WebSocket[]

  /** Go's runtime support, from wasm_exec.js. */
  Go: new () => {
    env: Record<string, string>
    importObject: WebAssembly.Imports
    run(instance: WebAssembly.Instance): Promise<void>
  }
}
