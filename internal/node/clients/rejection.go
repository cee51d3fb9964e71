package clients

// Rejection is an authenticated or anonymous client's request that the guards did not allow.
type Rejection struct {
	// Kind is document, stream or object, and Name is its name.
	Kind, Name string
	// Actor is empty for an anonymous client.
	Actor string
	Err   error
}
