// Package bridge makes calls between Go and the JavaScript of a page, through the page's global
// object "device". It is the example's only use of syscall/js, so the rest builds on any platform.
package bridge
