package main

import (
	"runtime"
	"testing"
	"time"
)

func forcedCollections() uint32 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.NumForcedGC
}

func TestOnlyABurstIsFollowedByARelease(t *testing.T) {
	n, batch := newNode(options{Streams: -1, Echo: -1, Sample: -1, MTU: 1420}), make([][]byte, burstPackets)
	releaseTimer.Stop()
	n.Write(batch[:1], 0)
	if releaseTimer.Stop() {
		t.Error("a single packet has scheduled a release")
	}
	before := forcedCollections()
	n.Write(batch, 0)
	for deadline := time.Now().Add(time.Minute); forcedCollections() < before+2; time.Sleep(releaseDelay / 30) {
		if time.Now().After(deadline) {
			t.Fatal("the pools were not emptied after a burst")
		}
	}
}
