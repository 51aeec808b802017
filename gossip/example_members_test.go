package gossip_test

import (
	"context"
	"fmt"
	"log"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// With the fast profile, a node notices a crash in under two seconds.
func ExampleDetector() {
	ctx := context.Background()
	amy, err := gossip.Start(ctx, gossip.Config{Name: "amy", Bind: "127.0.0.1:0", Detector: gossip.DetectorFast()})
	if err != nil {
		log.Fatal(err)
	}
	defer amy.Close()
	bob, err := gossip.Start(ctx, gossip.Config{Name: "bob", Bind: "127.0.0.1:0", Detector: gossip.DetectorFast()})
	if err != nil {
		log.Fatal(err)
	}
	if n, err := amy.Join(ctx, bob.Status().Addr); n == 0 {
		log.Fatal(err)
	}

	bob.Close() // to amy, this looks like a crash
	for e := range amy.MemberEvents(ctx) {
		if e.State == transport.Failed {
			fmt.Println(e.Name, e.State)
			break
		}
	}
	// Output: bob failed
}

// A profile is a starting point for individual settings.
func ExampleDetectorWAN() {
	detector := gossip.DetectorWAN()
	detector.SuspicionMult = 12 // tolerate longer outages
	fmt.Println(gossip.Config{Name: "amy", Detector: detector}.Validate())

	detector.ProbeInterval = gossip.DetectorLAN().ProbeInterval
	fmt.Println(gossip.Config{Name: "amy", Detector: detector}.Validate())
	// Output:
	// <nil>
	// gossip: Config.Detector.ProbeTimeout: 3s is not less than ProbeInterval (1s)
}

// A node starts alone, and joins a cluster once the program knows an address.
func ExampleNode_Join() {
	ctx := context.Background()
	start := func(name string) (*gossip.Node, *model.Map[string]) {
		node, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0"})
		if err != nil {
			log.Fatal(err)
		}
		colors := new(model.Map[string])
		if err := node.Attach("colors", colors); err != nil {
			log.Fatal(err)
		}
		return node, colors
	}
	amy, amyColors := start("amy")
	defer amy.Close()
	if err := amyColors.Set(ctx, "sky", "blue"); err != nil {
		log.Fatal(err)
	}
	bob, bobColors := start("bob")
	defer bob.Close()

	answered, err := bob.Join(ctx, amy.Status().Addr)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(answered, "answered;", len(bob.Members()), "members")
	fmt.Println(bobColors.Get("sky"))
	// Output:
	// 1 answered; 2 members
	// blue true
}

// A node gets its seeds from the program's service registry.
func ExampleConfig_discover() {
	ctx := context.Background()
	amy, err := gossip.Start(ctx, gossip.Config{Name: "amy", Bind: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer amy.Close()
	registry := map[string][]string{"cache": {amy.Status().Addr}}

	bob, err := gossip.Start(ctx, gossip.Config{
		Name: "bob", Bind: "127.0.0.1:0",
		Discover: func(context.Context) ([]string, error) { return registry["cache"], nil },
	})
	if err != nil {
		log.Fatal(err)
	}
	defer bob.Close()
	for e := range bob.MemberEvents(ctx) {
		if !e.Self {
			fmt.Println("found", e.Name)
			break
		}
	}
	// Output: found amy
}

// A seed can name SRV records, which supply both the hosts and their ports.
func ExampleConfig_srv() {
	for _, seed := range []string{"srv://_gossip._tcp.cache.example", "srv://cache.example:7946"} {
		fmt.Println(gossip.Config{Name: "amy", Join: []string{seed}}.Validate())
	}
	// Output:
	// <nil>
	// gossip: Config.Join: "srv://cache.example:7946": srv:// must be followed by a DNS name without a port
}

// startInZones starts a node for each name and zone on an in-memory network.
func startInZones(zones map[string]string) (nodes map[string]*gossip.Node, closeAll func()) {
	net, nodes := memnet.New(memnet.Config{}), map[string]*gossip.Node{}
	for name, zone := range zones {
		endpoint, err := net.Join(name)
		if err != nil {
			log.Fatal(err)
		}
		if nodes[name], err = gossip.Start(context.Background(), gossip.Config{Name: name, Zone: zone, Transport: endpoint}); err != nil {
			log.Fatal(err)
		}
	}
	return nodes, func() {
		for _, node := range nodes {
			node.Close()
		}
	}
}

// The nodes divide jobs among themselves without exchanging a message. Ownership is not a lock: during
// a partition, each side runs every job, and the jobs of a crashed node move only once it has failed.
func ExampleNode_Owners() {
	nodes, closeAll := startInZones(map[string]string{"amy": "", "bob": "", "cat": ""})
	defer closeAll()
	for _, job := range []string{"backup", "billing", "cleanup", "reports"} {
		for name, node := range nodes {
			if owners := node.Owners(job, 1); len(owners) == 1 && owners[0].Self {
				fmt.Println(name, "runs", job)
			}
		}
	}
	// Output:
	// bob runs backup
	// cat runs billing
	// bob runs cleanup
	// bob runs reports
}

// Two copies of a file go to different zones.
func ExampleNode_OwnersAcrossZones() {
	nodes, closeAll := startInZones(map[string]string{"amy": "east", "bob": "east", "cat": "west", "dan": "west"})
	defer closeAll()
	for _, m := range nodes["amy"].OwnersAcrossZones("photo.jpg", 2) {
		fmt.Println(m.Name, m.Zone)
	}
	// Output:
	// cat west
	// amy east
}
