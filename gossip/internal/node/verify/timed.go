package verify

import "github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/watchdog"

// Timed returns functions that call sign and verify, and report to d if a call does not return.
// Both usually run without the node's locks, but still hold up its messages. Any argument may be
// nil.
func Timed(d *watchdog.Watchdog, sign func([]byte) []byte, verify Func) (func([]byte) []byte, Func) {
	timedSign, timedVerify := sign, verify
	if d != nil && sign != nil {
		timedSign = func(message []byte) (signature []byte) {
			d.Time(func() { signature = sign(message) })
			return signature
		}
	}
	if d != nil && verify != nil {
		timedVerify = func(node string, message, signature []byte) (err error) {
			d.Time(func() { err = verify(node, message, signature) })
			return err
		}
	}
	return timedSign, timedVerify
}
