//go:build long

package virtual

import (
	"testing"
	"time"
)

func TestLateWriteEndsInAgreementDespiteLoadAndRules(t *testing.T) {
	checkLateWrites(t, []lateWriteCase{
		{name: "busy", isBusy: true},
		{name: "TTL and busy", ttl: 24 * time.Hour, isBusy: true},
		{name: "TTL and MayWrite", ttl: 24 * time.Hour, hasRules: true},
		{name: "busy and MayWrite", isBusy: true, hasRules: true},
	})
}
