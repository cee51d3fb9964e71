package celrules

import "strings"

// ReadsActor reports whether an expression asks more about the actor than whether it is signed in.
func ReadsActor(expression string) bool {
	tokens := Outline(expression)
	for i, token := range tokens {
		testsSignIn := token == "$actor.id" && i+1 < len(tokens) && tokens[i+1] == `""`
		if token == "actor" || strings.HasPrefix(token, "$actor.") && !testsSignIn {
			return true
		}
	}
	return false
}
