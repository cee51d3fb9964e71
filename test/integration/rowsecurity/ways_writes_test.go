package rowsecurity_test

import (
	tidewire "github.com/tidewire/tidewire/internal/node"
	"github.com/tidewire/tidewire/internal/write"
)

// declareChanges adds the writes that find their documents in other ways than a plain update.
func declareChanges(decl *declarations) {
	touch := object{"touched": 3}
	decl.writes["where"] = tidewire.Write{Entity: "docs", Where: "id = $id", Update: touch}
	decl.writes["where visible"] = tidewire.Write{Entity: "priced", Where: "id = $id AND id IN VISIBLE docs", Update: touch}
	decl.writes["decrement"] = tidewire.Write{Entity: "docs", Decrement: object{"touched": 1}}
	decl.writes["may hide"] = tidewire.Write{Entity: "docs", Update: touch, MayHide: []string{"team"}}
	decl.writes["partial"] = tidewire.Write{Entity: "docs", Upsert: object{"id": "$id", "title": "report", "touched": 3}, On: []string{"id", "title"}}
	decl.writes["each"] = tidewire.Write{Steps: []write.Step{{Entity: "docs", Each: "$ids", Key: object{"id": "$item"}, Update: touch}}}
}

func counts(mutation string) func(*visitor, int) bool {
	return func(v *visitor, id int) bool {
		return string(v.wantWrite(mutation, object{"id": id}, ok).Result) != `{"count":0}`
	}
}

func changes(mutation string) func(*visitor, int) bool {
	return func(v *visitor, id int) bool {
		verdict, _, _ := v.write(mutation, object{"id": id})
		return verdict == ok
	}
}

// changesInList puts a document after a visible one, so that it is written in a group.
func (v *visitor) changesInList(id int) bool {
	verdict, _, _ := v.write("each", object{"ids": []int{v.want["list"][0], id}})
	return verdict == ok
}
