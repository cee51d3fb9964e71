// Package attach lets a public type share a value with Tidewire's other packages without exporting
// a name, which could never be removed again.
//
// The type embeds a [Point] under an unexported alias, and other packages reach the value through
// one named accessor, such as rowcheck.EngineOf. Only these accessors call [Of]; imports_test.go
// lists them.
package attach

// Point holds a value that other packages can reach only with [Of].
type Point[T any] struct{ value T }

func (p *Point[T]) attached() *T { return &p.value }

// Holder is a type that embeds a [Point].
type Holder[T any] interface{ attached() *T }

// Of returns the value of the point that a type embeds.
func Of[T any](holder Holder[T]) *T { return holder.attached() }

// Own returns the value for the type that embeds the point. Unlike [Of], it does not move that
// holder to the heap.
func Own[T any](p *Point[T]) T { return p.value }
