package keyspace

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
)

// The prefixes of stored keys. The package comment describes the rest of each key.
const (
	// Reserved begins every other prefix. Redis clients cannot name a key in database 0 that begins with it.
	Reserved = "\x00chord."

	// DatabasesPrefix begins the prefix of every database except 0.
	DatabasesPrefix = Reserved + "db\x00"
	PagePrefix      = Reserved + "page\x00"
	BlockPrefix     = Reserved + "block\x00"
	UploadPrefix    = Reserved + "upload\x00"
	JournalPrefix   = Reserved + "journal\x00"
	ReplyPrefix     = Reserved + "reply\x00"
	AccessPrefix    = Reserved + "access."
	SettingPrefix   = Reserved + "setting."

	// RosterPrefix and a cluster ID form the setting that lists the cluster's peers.
	RosterPrefix   = SettingPrefix + "peers."
	ConflictPrefix = Reserved + "conflict\x00"
)

// minPageKey is the length of a page's key if its tag is empty.
const minPageKey = len(PagePrefix) + len("{}") + 8 + 8

// Kind is what a stored key is used for.
type Kind uint8

// The kinds of stored keys, as listed in the package comment.
const (
	User Kind = iota
	Page
	Block
	Upload
	Journal
	Reply
	Access
	Setting
	Conflict
	Unknown // begins with Reserved, but is of none of the other kinds
)

// KindOf classifies a stored key.
func KindOf(key []byte) Kind {
	switch {
	case !IsReserved(key):
		return User
	case hasPrefix(key, PagePrefix) && len(key) >= minPageKey:
		return Page
	case hasPrefix(key, BlockPrefix):
		return Block
	case hasPrefix(key, UploadPrefix):
		return Upload
	case hasPrefix(key, JournalPrefix):
		return Journal
	case hasPrefix(key, ReplyPrefix):
		return Reply
	case hasPrefix(key, AccessPrefix):
		return Access
	case hasPrefix(key, SettingPrefix):
		return Setting
	case hasPrefix(key, ConflictPrefix):
		return Conflict
	case DatabaseOf(key) > 0:
		return User
	}
	return Unknown
}

// Hidden reports whether scans and prefix watches omit the keys of this kind. Those keys hold the state of requests in
// progress, which only the owner reads and writes.
func (k Kind) Hidden() bool { return k == Journal || k == Reply }

// TagOfJournal returns the hash tag, with its braces, in the key of a journal or of one of its segments. That is the
// shortest key with this tag, so it can be read even if the journal's own key exceeds the size limit for keys.
func TagOfJournal(key []byte) []byte {
	rest := key[len(JournalPrefix):]
	return rest[:bytes.IndexByte(rest, '}')+1]
}

// IsReserved reports whether key begins with [Reserved]. That includes the users' keys in every database except 0.
func IsReserved(key []byte) bool { return hasPrefix(key, Reserved) }

func hasPrefix(key []byte, prefix string) bool {
	return len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

// UploadOf returns the key of the upload record for the user's key with the given hash.
func UploadOf(keyHash [20]byte) []byte { return append([]byte(UploadPrefix), keyHash[:]...) }

// uploadIDBytes is the length of an upload's ID. It follows the format byte in a manifest, and the hash in a block's key.
const uploadIDBytes = 16

// BlocksOf returns the common prefix of the blocks of a manifest, given the hash of the user's key. It returns "" if the
// manifest has an unknown format.
func BlocksOf(keyHash [20]byte, manifest []byte) string {
	if len(manifest) <= uploadIDBytes || manifest[0] != 1 {
		return ""
	}
	return BlockPrefix + string(keyHash[:]) + string(manifest[1:1+uploadIDBytes])
}

// BlocksWith returns the prefix that a block shares with the others of its upload, or "" if key is not a block's key.
func BlocksWith(key []byte) string {
	const length = len(BlockPrefix) + 20 + uploadIDBytes
	if !hasPrefix(key, BlockPrefix) || len(key) < length {
		return ""
	}
	return string(key[:length])
}

// ChunkedKeyHash returns the hash of the user's key to which a block or an upload record belongs.
func ChunkedKeyHash(key []byte) (hash [20]byte, ok bool) {
	for _, prefix := range [...]string{BlockPrefix, UploadPrefix} {
		if hasPrefix(key, prefix) && len(key) >= len(prefix)+len(hash) {
			return [20]byte(key[len(prefix):]), true
		}
	}
	return hash, false
}

// A manifest has the hashes of its index blocks after its header. An index block has the hashes of data blocks.
const manifestHeaderBytes, blockHashBytes = 1 + uploadIDBytes + 8 + 4, 32

// IndexBlocks returns the size of a chunked value and the keys of its index blocks, given the hash of the user's key. It
// returns no keys if the manifest has an unknown format.
func IndexBlocks(keyHash [20]byte, manifest []byte) (size uint64, keys [][]byte) {
	prefix := BlocksOf(keyHash, manifest)
	if prefix == "" || len(manifest) < manifestHeaderBytes {
		return 0, nil
	}
	return binary.BigEndian.Uint64(manifest[1+uploadIDBytes:]), BlocksIn([]byte(prefix), manifest[manifestHeaderBytes:])
}

// BlocksIn returns the keys of the blocks that an index block lists.
func BlocksIn(indexKey, index []byte) (keys [][]byte) {
	prefix := BlocksWith(indexKey)
	for ; len(index) >= blockHashBytes; index = index[blockHashBytes:] {
		keys = append(keys, append([]byte(prefix), index[:blockHashBytes]...))
	}
	return keys
}

// SealedUpload returns the value of the upload record for a complete chunked value, or nil if the manifest is too short.
func SealedUpload(key, manifest []byte) []byte {
	if len(manifest) < manifestHeaderBytes {
		return nil
	}
	record, _ := json.Marshal(struct { // bytes and numbers can always be encoded
		Key        []byte `json:"key"`
		Upload     string `json:"upload"`
		Size       uint64 `json:"size"`
		BlockBytes uint32 `json:"block_bytes"`
		Sealed     bool   `json:"sealed"`
	}{
		key, hex.EncodeToString(manifest[1 : 1+uploadIDBytes]), binary.BigEndian.Uint64(manifest[1+uploadIDBytes:]),
		binary.BigEndian.Uint32(manifest[manifestHeaderBytes-4:]), true,
	})
	return record
}
