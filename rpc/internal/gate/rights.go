package gate

import (
	"fmt"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// roles is a set of the kinds of callers in an encrypted ring.
type roles uint8

const (
	processes roles = 1 << iota // servers, identified by certificate; all other roles are identified by token
	operators
	clients
	joiners // holders of a join token
	logins  // holders of a login token, which can only be exchanged for another token
	audited // not a role: calls of the method are written to the audit log

	users  = processes | operators | clients
	nobody = roles(0)
)

// rights lists the roles that may call each method. A method that is not listed is denied to everyone. Server.checkOp,
// WatchPrefix and List additionally restrict a client to the keys that its token covers.
var rights = map[string]roles{
	chordv1.RingService_Hello_FullMethodName:     users, // but only a server may introduce itself
	chordv1.RingService_Neighbors_FullMethodName: users,
	chordv1.RingService_Route_FullMethodName:     users,
	chordv1.RingService_Notify_FullMethodName:    processes,
	chordv1.RingService_Forward_FullMethodName:   processes,
	chordv1.RingService_Arrived_FullMethodName:   processes,

	chordv1.ReplicaService_List_FullMethodName:    users,
	chordv1.ReplicaService_Grant_FullMethodName:   processes,
	chordv1.ReplicaService_Settle_FullMethodName:  processes,
	chordv1.ReplicaService_Batch_FullMethodName:   processes,
	chordv1.ReplicaService_Digest_FullMethodName:  processes,
	chordv1.ReplicaService_Outline_FullMethodName: processes,
	chordv1.ReplicaService_Name_FullMethodName:    processes,

	chordv1.ExchangeService_Borrow_FullMethodName: processes,

	chordv1.KVService_Get_FullMethodName:         users,
	chordv1.KVService_Put_FullMethodName:         users,
	chordv1.KVService_Delete_FullMethodName:      users,
	chordv1.KVService_Change_FullMethodName:      users,
	chordv1.KVService_Batch_FullMethodName:       users,
	chordv1.KVService_Watch_FullMethodName:       users,
	chordv1.KVService_WatchPrefix_FullMethodName: users,

	chordv1.RedisService_Connect_FullMethodName: users,

	chordv1.CountService_CountKeys_FullMethodName: processes,
	chordv1.FeedService_ReadFeed_FullMethodName:   processes,

	chordv1.ScriptService_Script_FullMethodName: processes,

	chordv1.BridgeService_Connect_FullMethodName: processes,

	chordv1.RelayService_Offer_FullMethodName:        processes,
	chordv1.RelayService_Register_FullMethodName:     processes,
	chordv1.RelayService_Accept_FullMethodName:       processes,
	chordv1.RelayService_Dial_FullMethodName:         users, // the guest authenticates the caller again
	chordv1.RelayService_AnnounceExit_FullMethodName: processes,

	chordv1.ProgramService_Run_FullMethodName:   processes,
	chordv1.ProgramService_Claim_FullMethodName: processes,

	chordv1.AdminService_Status_FullMethodName:    operators,
	chordv1.AdminService_Ring_FullMethodName:      operators | audited,
	chordv1.AdminService_Trace_FullMethodName:     operators | audited,
	chordv1.AdminService_Repair_FullMethodName:    operators | audited,
	chordv1.AdminService_Recover_FullMethodName:   operators | audited,
	chordv1.AdminService_Backup_FullMethodName:    operators | audited,
	chordv1.AdminService_Dashboard_FullMethodName: operators | audited,
	chordv1.AdminService_Leave_FullMethodName:     operators | audited,
	chordv1.AdminService_Drain_FullMethodName:     operators | audited,

	chordv1.FormatService_DataFormat_FullMethodName: operators | audited,

	chordv1.SetAsideService_ReadSetAside_FullMethodName:    operators,
	chordv1.SetAsideService_DiscardSetAside_FullMethodName: operators | audited,

	chordv1.LossService_ShareLosses_FullMethodName:       processes,
	chordv1.LossService_AcknowledgeLosses_FullMethodName: operators | audited,

	chordv1.SnapshotService_Snapshot_FullMethodName: operators | audited,

	chordv1.RestoreService_CheckRestore_FullMethodName:   operators,
	chordv1.RestoreService_AdvanceRestore_FullMethodName: operators | audited,
	chordv1.RestoreService_LoadRecords_FullMethodName:    operators,
	chordv1.RestoreService_FinishLoad_FullMethodName:     operators,

	chordv1.RestoreAuditService_AuditRecords_FullMethodName: operators,

	chordv1.ObserveService_Observe_FullMethodName: processes | operators,
	chordv1.CheckService_Tell_FullMethodName:      processes,

	chordv1.ChannelService_Relay_FullMethodName:         processes,
	chordv1.ChannelService_Subscriptions_FullMethodName: processes,

	chordv1.AccessService_Enter_FullMethodName:  joiners | audited,
	chordv1.AccessService_Login_FullMethodName:  logins | operators | clients | audited,
	chordv1.AccessService_Access_FullMethodName: operators,
	chordv1.AccessService_Revoke_FullMethodName: operators | audited,

	chordv1.RevocationService_Revocations_FullMethodName: processes,

	healthv1.Health_Check_FullMethodName: users,
	healthv1.Health_Watch_FullMethodName: users,
	healthv1.Health_List_FullMethodName:  users,

	reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName:      operators,
	reflectionv1alpha.ServerReflection_ServerReflectionInfo_FullMethodName: operators,
}

// roleOf returns the role of a token's holder.
func roleOf(g *access.Grant) roles {
	switch {
	case g.Role == access.Process:
		return joiners
	case g.Login:
		return logins
	case g.Role == access.Operator:
		return operators
	case g.Role == access.Client:
		return clients
	}
	return nobody
}

// allowed returns an error that wraps access.ErrDenied unless the given role may call the method.
func allowed(method string, who roles, by *access.Grant) error {
	may := rights[method]
	if may&who != nobody {
		return nil
	}
	var text string
	switch {
	case who == joiners:
		text = "this token can only be used to join a server to the ring"
	case who == logins:
		text = `this token works only with "chord login"; for a program, create a token with "chordd token --ttl"`
	case may&operators != nobody:
		text = by.Who() + " may not do this: it requires an operator token"
	case may&(processes|joiners) != nobody:
		text = by.Who() + " may not do this: it is reserved for servers"
	default:
		text = fmt.Sprintf("%s may not call %s", by.Who(), method)
	}
	return &access.Refusal{Text: text, Err: access.ErrDenied}
}

// Anybody and somePeer are the grants of clients and servers in a plaintext ring. Both have all the permissions of a
// server, so IsClient tells them apart by comparing pointers.
var Anybody, somePeer = access.Grant{Role: access.Process}, access.Grant{Role: access.Process}

// IsClient reports whether the caller with this grant is not a server.
func IsClient(by *access.Grant) bool { return by == &Anybody || by.Role != access.Process }

// Allow returns an error wrapping access.ErrDenied unless the grant permits the operation. Code that executes
// operations for a client must call Allow before it reads anything, so that a refusal does not reveal whether a key
// exists.
func Allow(by *access.Grant, op *node.Op) error {
	switch {
	case by.Role != access.Process && keyspace.KindOf(op.Key) == keyspace.Reply:
		return &access.Refusal{Text: by.Who() + " may not use this key: it is reserved for servers", Err: access.ErrDenied}
	case op.Kind == node.OpGet:
		return by.AllowRead(op.Key)
	case op.Kind == node.OpProgram && by.Role != access.Process:
		// A program states its own permissions, so only a server can be trusted to build one.
		return &access.Refusal{Text: by.Who() + " may not send a program: that is reserved for servers", Err: access.ErrDenied}
	case op.Kind == node.OpTxn:
		parts, err := op.Parts()
		for i := range parts {
			if err == nil {
				err = Allow(by, &parts[i])
			}
		}
		return err
	}
	return by.AllowWrite(op.Key)
}

// AllowPart is like Allow, for an operation that may concern a block or the upload record of the large value stored
// under valueKey. Such a part has the permissions of that key, but only for the operations that package chunk needs: a
// part must not become a collection or a manifest, which would refer to further keys, and must not expire. AllowPart
// also applies denyHeads, because its operations come directly from a client.
func AllowPart(by *access.Grant, op *node.Op, valueKey []byte) error {
	if wire.PartOfLargeValue(op.Key, valueKey) {
		switch {
		case op.Kind == node.OpGet:
			return by.AllowRead(valueKey)
		case op.Kind == node.OpDelete, op.Kind == node.OpPut && op.Form == node.Plain && !op.Expiring():
			return by.AllowWrite(valueKey)
		}
	}
	if err := Allow(by, op); err != nil || by.MayWrite(nil) { // the empty prefix is every key
		return err
	}
	return denyHeads(by, op)
}

// denyHeads refuses an operation that stores the head of a paged collection. A head names pages, which the Redis
// frontend reads, writes and frees with the server's own permissions. A client that could write a head could therefore
// reach the pages of any collection whose head it knows. Allow cannot make this check, because the frontend writes
// genuine heads with the client's permissions.
func denyHeads(by *access.Grant, op *node.Op) error {
	parts := []node.Op{*op}
	if op.Kind == node.OpTxn {
		parts, _ = op.Parts() // Allow has parsed them
	}
	for i := range parts {
		record := node.Record{Form: parts[i].Form, Value: parts[i].Value}
		if _, paged := record.Pages(); paged {
			text := by.Who() + " may not store a large collection directly, because that requires write access to all keys; use Redis commands instead"
			return &access.Refusal{Text: text, Err: access.ErrDenied}
		}
	}
	return nil
}
