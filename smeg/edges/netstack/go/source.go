package main

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"log"
)

// The program carries its source, so that every build with patched-go.sh gives the same hash, without flags.
//
//go:embed *.go go.mod go.sum patched-go.sh
var source embed.FS

// sourceHash lets smeg-node recognise a helper of another version. building.py computes the same hash.
func sourceHash() string {
	files, err := source.ReadDir(".") // They are sorted by name.
	if err != nil {
		log.Fatal(err)
	}
	contents := make([][]byte, len(files))
	for i, file := range files {
		if contents[i], err = source.ReadFile(file.Name()); err != nil {
			log.Fatal(err)
		}
	}
	digest := sha256.Sum256(bytes.Join(contents, []byte{0}))
	return hex.EncodeToString(digest[:6])
}
