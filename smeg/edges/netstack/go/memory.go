package main

import (
	"runtime"
	"runtime/debug"
	"time"
)

const (
	burstPackets = 16              // A batch of so many packets is part of a burst.
	releaseDelay = 3 * time.Second // From the end of a burst until its memory is returned.
)

// WireGuard takes a buffer of 64 KiB for each packet in flight. An idle Go program would keep them for minutes.
var releaseTimer = time.AfterFunc(releaseDelay, releaseMemory)

// noteBatch postpones the release while a burst lasts. The timer fires once, so an idle helper does no work.
func noteBatch(packets int) {
	if packets >= burstPackets {
		releaseTimer.Reset(releaseDelay)
	}
}

func releaseMemory() {
	runtime.GC() // The buffers in a sync.Pool survive one collection.
	debug.FreeOSMemory()
}
