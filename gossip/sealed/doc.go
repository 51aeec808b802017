// Package sealed provides a replicated map whose values only the holders of a key can read. Other
// members replicate and store the values without being able to read them. This package is for
// applications.
//
//	keys, err := sealed.LoadKeyring("secrets.key")
//	secrets, err := sealed.Attach[string](node, "secrets", keys, nil)
//	err = secrets.Set(ctx, "db-password", password)
//	password, ok, err := secrets.Get("db-password")
//
// A node without the key attaches the space with [Relay], so that it drops overwritten values.
//
// Each value is encrypted with AES-256-GCM, and is bound to its space and map key. A value that was
// copied or altered is an error. Map keys, sizes, writers, and times are not secret. Any member that
// may write to the space can still delete a value, or restore an earlier value of the same map key.
//
// See [Sealed values] in the manual for key rotation.
//
// [Sealed values]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/sealed.md
package sealed
