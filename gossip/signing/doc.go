// Package signing provides Ed25519 implementations of gossip.Config.Sign and Verify. Each node has its
// own private key. This package is for applications.
//
// In the simplest setup, every node has a directory with the public keys of all nodes:
//
//	key, err := signing.LoadKey("/etc/app/amy.key")
//	if err != nil {
//		return err
//	}
//	keys, err := signing.Folder("/etc/app/keys") // amy.pub, bob.pub, and so on
//	if err != nil {
//		return err
//	}
//	cfg.Sign, cfg.Verify = signing.Key(key), keys.Verify
//
// Alternatively, a signing authority whose private key is on none of the nodes vouches for each
// node's key; see [Vouch], [Vouched], and [Authority]. Adding a node then requires no change on the
// others. However, each signature is 96 bytes longer, and the only way to revoke a key is to
// replace the authority.
//
// [Signing] explains what signatures protect, how to enable them, and how to rotate keys.
//
// [Signing]: https://github.com/insecure-scuttlebutt/scuttlebutt/blob/main/gossip/docs/signing.md
package signing
