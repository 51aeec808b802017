package swim_test

import (
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

func TestZoneIsKnownWithMember(t *testing.T) {
	for name, secure := range map[string]func(*swim.Config){"plain": func(*swim.Config) {}, "certificates": withCertificate} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				zones := map[string]string{"a": "west", "b": strings.Repeat("z", transport.MaxZone), "c": ""}
				var nodes []*testNode
				var seeds []string
				for name, zone := range zones {
					cfg := nw.config(name, seeds...)
					cfg.Zone = zone
					secure(&cfg)
					nodes = append(nodes, start(t, cfg))
					seeds = []string{nodes[0].Addr()}
				}
				for _, n := range nodes {
					for name, zone := range zones {
						if m := await(t, n, name, transport.Alive); m.Zone != zone {
							t.Errorf("%s is listed in zone %q, want %q", name, m.Zone, zone)
						}
					}
				}
			})
		})
	}
}

func TestZoneTooLong(t *testing.T) {
	err := swim.Config{Name: "a", Zone: strings.Repeat("z", transport.MaxZone+1)}.Validate()
	if err == nil || !strings.Contains(err.Error(), "Zone is 65 bytes long") {
		t.Errorf("Validate = %v, want an error about the length of Zone", err)
	}
}
