// Package modeltest tests that a replicated data type satisfies the laws that make nodes with the same
// updates show the same state. This package is for extensions, such as custom models.
//
// Call [Check] from a test to run a model through random histories:
//
//	func TestCartKeepsTheLaws(t *testing.T) {
//		modeltest.Check(t, modeltest.Config[*Cart]{
//			New: func() *Cart { return new(Cart) },
//			Write: func(rng *rand.Rand, c *Cart) error {
//				item := []string{"tea", "rice"}[rng.IntN(2)]
//				if rng.IntN(3) == 0 {
//					return c.Remove(context.Background(), item)
//				}
//				return c.Add(context.Background(), item, 1+rng.IntN(9))
//			},
//			Value:      func(c *Cart) any { return maps.Collect(c.Items()) },
//			ShortInput: true,
//		})
//	}
//
// Write calls the methods of a [model.Handle], which is bound to a fake host. For a model that is
// not a handle, set [Config].Drafts instead. Use only a few keys, so that writes conflict.
// Before you change a model that is in use, test both versions together with [CheckUpgrade].
//
// In each history, several replicas write and exchange updates. The test then replays those updates
// into new models, reordering, repeating, omitting, and discarding them as a real cluster can.
// Histories depend only on [Config].Seed, so a failure is reproducible on any machine.
//
// A failure names the violated [Law], the calls that violate it, and a minimized history:
//
//	modeltest: the model breaks the law of convergence
//	  a model with the calls Apply(b/1:1) Apply(a/1:1)
//	  got  "1"
//	  want "40", as in a model with the calls Apply(a/1:1) Apply(b/1:1), which retains the same updates
//	history of seed 0, shrunk from 3 steps:
//	  1. a/1 writes a/1:1 at 1ms+0: key "k", value "1"
//	  2. b/1 writes b/1:1 at 1ms+0: key "k", value "40"
//	replay: go test -run '^TestCartKeepsTheLaws$/^seed=0$'
//
// Updates are identified by their dots: a/1:2 is the second update of replica a/1. To replay the
// history, run the last line's command in the test's directory. See [Custom models] for the laws and
// common mistakes.
//
// [Custom models]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/custom-models.md
package modeltest
