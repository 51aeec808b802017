// Package tests holds the end-to-end tests of package swim. They start whole transports, most of
// them in virtual time on an in-memory network. The fixture files hold what the tests share.
package tests
