// Command yupdate lets the JavaScript tests compare package yupdate with Yjs. Each line of its
// input is a JSON request, and gets one line of output.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"

	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

type request struct {
	Updates [][]byte `json:"updates"`
	// Since is a state vector, or nil.
	Since []byte `json:"since"`
}

type response struct {
	Merged []byte `json:"merged"`
	Vector []byte `json:"vector"`
	// Added has what was new in each update.
	Added [][]byte `json:"added"`
	Error string   `json:"error,omitempty"`
}

func merge(r request) (response, error) {
	var merged yupdate.Update
	var added [][]byte
	for _, data := range r.Updates {
		update, err := yupdate.Parse(data)
		if err != nil {
			return response{}, err
		}
		added = append(added, merged.Add(update).Encode())
	}
	var since yupdate.Vector
	var err error
	if r.Since != nil {
		since, err = yupdate.ParseVector(r.Since, merged.Has)
	}
	return response{Merged: merged.EncodeSince(since), Vector: merged.EncodeVector(), Added: added}, err
}

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r request
		if err := in.Decode(&r); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		answer, err := merge(r)
		if err != nil {
			answer.Error = err.Error()
		}
		if err := out.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}
