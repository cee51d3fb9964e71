package endpoints

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"iter"
	"slices"
	"sync"

	"github.com/klauspost/compress/flate"

	"github.com/tidewire/tidewire/auth"
	"github.com/tidewire/tidewire/internal/node/access"
)

const (
	// maxTicketLength leaves room for cookies in the 4 KiB that nginx has for a response's headers.
	maxTicketLength = 1000
	// maxOpenedLength also admits the longer tickets of the previous release.
	maxOpenedLength = 2000
	// maxTicketBytes bounds a ticket before it is compressed.
	maxTicketBytes = 32 << 10
)

// digest is the SHA-256 digest of a backend key.
type digest = [sha256.Size]byte

// KeyLister is a verifier that knows all its keys, as [auth.APIKeys] does.
type KeyLister interface {
	Digests() iter.Seq2[digest, auth.Identity]
}

// sealer compresses and encrypts tickets, under a secret that is derived from the backend's key.
// Every node with that key can open them, also after a restart.
type sealer struct {
	keys KeyLister // may be nil
	// own stands in for a key that is not listed.
	own     digest
	ciphers sync.Map // digest to [cipher.AEAD]
}

func newSealer(backend auth.Verifier) *sealer {
	s := &sealer{own: sha256.Sum256([]byte(rand.Text()))}
	s.keys, _ = backend.(KeyLister)
	return s
}

// digests returns those of the keys that may issue tickets.
func (s *sealer) digests() (all []digest) {
	if s.keys != nil {
		for key, id := range s.keys.Digests() {
			if access.RoleOf(id).Require(access.RoleBackend) == nil {
				all = append(all, key)
			}
		}
	}
	return append(all, s.own)
}

func (s *sealer) cipherOf(key digest) cipher.AEAD {
	if known, ok := s.ciphers.Load(key); ok {
		return known.(cipher.AEAD)
	}
	secret := hmac.New(sha256.New, key[:])
	secret.Write([]byte("tidewire ticket"))
	block, _ := aes.NewCipher(secret.Sum(nil)) // Neither fails for a secret of 32 bytes.
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	s.ciphers.Store(key, aead)
	return aead
}

var (
	compressors = sync.Pool{New: func() any {
		w, _ := flate.NewWriter(nil, flate.DefaultCompression) // Only a wrong level fails.
		return w
	}}
	decompressors = sync.Pool{New: func() any { return flate.NewReader(nil) }}
)

// seal returns a ticket as the page gets it. ok is false if it is too large.
func (s *sealer) seal(t *ticket, backendKey string) (sealed string, ok bool) {
	plain := t.encode()
	if len(plain) > maxTicketBytes {
		return "", false
	}
	var compressed bytes.Buffer
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(&compressed)
	_, _ = w.Write(plain) // A buffer takes everything.
	_ = w.Close()

	key := sha256.Sum256([]byte(backendKey))
	if !slices.Contains(s.digests(), key) {
		key = s.own
	}
	encrypted := s.cipherOf(key).Seal(nil, nil, compressed.Bytes(), nil)
	sealed = base64.RawURLEncoding.EncodeToString(encrypted)
	return sealed, len(sealed) <= maxTicketLength
}

// open returns a ticket without times for one that it cannot read.
func (s *sealer) open(sealed string) ticket {
	encrypted, err := base64.RawURLEncoding.DecodeString(sealed)
	if err != nil || len(sealed) > maxOpenedLength {
		return ticket{}
	}
	for _, key := range s.digests() {
		if compressed, err := s.cipherOf(key).Open(nil, nil, encrypted, nil); err == nil {
			plain := decompress(compressed)
			if len(plain) > 0 && plain[0] != ticketFormat {
				return ticket{isOfOtherRelease: true}
			}
			return decodeTicket(plain)
		}
	}
	return ticket{}
}

// decompress returns nil for invalid data.
func decompress(compressed []byte) []byte {
	r := decompressors.Get().(io.Reader)
	defer decompressors.Put(r)
	_ = r.(flate.Resetter).Reset(bytes.NewReader(compressed), nil) // It reads nothing yet.
	plain, err := io.ReadAll(io.LimitReader(r, maxTicketBytes+1))
	if err != nil || len(plain) > maxTicketBytes {
		return nil
	}
	return plain
}
