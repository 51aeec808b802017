// Package mlwire holds everything that depends on the internals of hashicorp/memberlist: its message
// types, its framing and encryption, the text of its log lines and errors, and its unexported state.
// Package swim uses it to decrypt and validate every message before memberlist sees it.
//
// The page gossip/design/dependencies.md lists these details, their tests, and the tested versions.
package mlwire
