// Package bridge makes calls between Go and the JavaScript of a page, through the page's global
// object "device", and opens the browser's WebSockets. It is the example's only use of syscall/js,
// so the rest builds on any platform.
package bridge
