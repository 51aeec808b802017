package swim

import (
	"crypto/tls"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/secure"
)

func init() {
	secure.OfTransport = func(transport any) *tls.Config {
		if t, ok := transport.(*Transport); ok {
			return t.cfg.TLS
		}
		return nil
	}
}
