package access

import (
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Packets encrypts and decrypts UDP gossip packets with a key that changes daily. To tolerate clock skew, it also
// accepts packets encrypted with the previous or the next day's key. It encrypts with the first secret, and can decrypt
// with any of the secrets.
//
// A packet consists of the byte 0xe1, the low byte of the day number, a random 12-byte nonce and the AES-256-GCM
// ciphertext. The additional authenticated data consists of the packet's first two bytes and a label that identifies
// the ring. The caller passes that label to Seal and Open.
type Packets struct {
	secrets []Secret
	now     func() time.Time

	mu   sync.RWMutex
	day  int64
	keys [][3]cipher.AEAD // of each secret: yesterday's, today's, tomorrow's
}

// PacketOverhead is the number of bytes that encryption adds to a packet.
const PacketOverhead = 2 + 12 + 16

// packetMark begins an encrypted packet. Those of memberlist begin with small numbers.
const packetMark = 0xe1

// errForged is a packet of somebody who does not have the secret, or an old one.
var errForged = errors.New("the packet was not encrypted with this ring's secret")

// NewPackets returns a cipher that uses one or more secrets. The cipher calls now() to read the current time.
func NewPackets(secrets []Secret, now func() time.Time) *Packets {
	return &Packets{secrets: secrets, now: now}
}

// Seal encrypts the plaintext in text, appends the resulting packet to dst, and returns the extended slice.
func (p *Packets) Seal(dst []byte, label string, text []byte) []byte {
	day, keys := p.today()
	head := []byte{packetMark, byte(day)}
	return keys[0][1].Seal(append(dst, head...), nil, text, additional(head, label))
}

// Open authenticates and decrypts a packet.
func (p *Packets) Open(label string, packet []byte) ([]byte, error) {
	if len(packet) < PacketOverhead || packet[0] != packetMark {
		return nil, errForged
	}
	day, keys := p.today()
	which := int(int8(packet[1]-byte(day))) + 1
	if which < 0 || which > 2 {
		return nil, errForged
	}
	for _, of := range keys {
		if text, err := of[which].Open(nil, nil, packet[2:], additional(packet[:2], label)); err == nil {
			return text, nil
		}
	}
	return nil, errForged
}

func additional(head []byte, label string) []byte { return append([]byte(label), head...) }

// today returns the number of the day, and its keys.
func (p *Packets) today() (int64, [][3]cipher.AEAD) {
	day := p.now().Unix() / int64(24*time.Hour/time.Second)
	p.mu.RLock()
	keys := p.keys
	if p.day != day {
		keys = nil
	}
	p.mu.RUnlock()
	if keys != nil {
		return day, keys
	}
	for _, s := range p.secrets {
		var of [3]cipher.AEAD
		for i := range of {
			of[i] = packetKey(s, day+int64(i)-1)
		}
		keys = append(keys, of)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.day, p.keys = day, keys
	return day, keys
}

func packetKey(s Secret, day int64) cipher.AEAD {
	block, err := aes.NewCipher(s.derive(fmt.Sprint("chord gossip ", day)))
	if err != nil {
		panic(err) // only for keys of another length
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		panic(err) // only for other ciphers
	}
	return aead
}
