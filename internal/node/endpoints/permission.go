package endpoints

// CanRead reports whether one of the node's backend keys has issued a ticket. That permits a socket
// to subscribe to tickets. An expired ticket counts too, since a tab may return after days, and its
// subscription is then signalled.
func (s *Service) CanRead(sealed string) bool { return s.sealer.open(sealed).issuedUnix != 0 }
