import js from '@eslint/js'

export default [
  { ignores: ['wasm_exec.js'] },
  js.configs.recommended,
  { rules: { 'no-undef': 'off' } } // tsc checks names, and knows the globals
]
