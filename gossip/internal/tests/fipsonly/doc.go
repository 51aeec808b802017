// Package fipsonly tests a program that imports crypto/tls/fipsonly, which exists only with
// GOEXPERIMENT=boringcrypto. The import affects the whole process, so the test has its own package.
// The soak's job release-fips runs it.
package fipsonly
