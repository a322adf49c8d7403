// Packets: what travels between two nodes, and their bytes. docs/internals/peer_protocol.md,
// "Packets".
#ifndef VARVE_RAFT_SHELL_PACKET_H_
#define VARVE_RAFT_SHELL_PACKET_H_

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "raft/core/message.h"
#include "raft/transport.h"

namespace varve::raft {

// A packet ends when its messages have so many bytes of entries, or with the one that passes it.
inline constexpr size_t kPacketBytes = 256 * limits::kKiB;
// Most that a packet may have: one entry of the largest size, and what surrounds it.
inline constexpr size_t kMaxPacketBytes = limits::kMaxEntryPayloadBytes + limits::kMiB;
// Most messages of one packet, and most groups of one heartbeat.
inline constexpr size_t kMaxPacketMessages = 8'192;
inline constexpr size_t kMaxHeartbeatGroups = 8'192;

// A group that the sender leads. `vouched`: this heartbeat stands in for those of the group.
struct LedGroup {
  GroupId group;
  Term term;
  bool vouched = false;
  bool operator==(const LedGroup&) const = default;
};

// How far one node knows the table of groups that another one leads: the process that keeps it, and
// the number of its newest change that is known.
struct TableVersion {
  uint64_t process_epoch = 0;
  uint64_t generation = 0;
  auto operator<=>(const TableVersion&) const = default;
};

// Says what a node reads. 1: Room::kShort, which release 0.7.0 sends only to nodes that say so.
inline constexpr uint8_t kPacketRevision = 1;

// Most bytes of what the owner of a hub adds to each heartbeat.
inline constexpr size_t kMaxNoteBytes = 1'024;

// Every node sends these to every other at a steady pace (heartbeat_pace.h), whatever groups do.
struct NodeHeartbeat {
  // The sender's table: its newest generation, and what changed in (`base`, `through`]. A base of 0
  // begins the table anew.
  TableVersion newest;
  uint64_t base = 0;
  uint64_t through = 0;
  std::vector<LedGroup> led;     // by group
  std::vector<GroupId> not_led;  // not any more; by group
  TableVersion known;            // of the receiver's table
  std::string note;              // of the sender's owner for the receiver's: marks of directories
  WallTime clock;                // the sender's
  uint64_t recovery_number = 0;  // of the cluster
  uint8_t revision = kPacketRevision;  // that the sender reads
  bool operator==(const NodeHeartbeat&) const = default;
};

// Asks for entries [from, through] of a committed part of a log, for an install or a repair: as
// many as fit `max_bytes`, at least one. With 0 bytes it asks a leader to close the segment that
// holds `from`, and gets no answer.
struct PieceRequest {
  GroupId group;
  ReplicaId from_replica;
  ReplicaId to_replica;
  uint64_t token = 0;  // of who asks, echoed
  Index from;
  Index through;
  uint32_t max_bytes = 0;
};
// The answer; without entries when they are not there, or not readable.
struct Piece {
  GroupId group;
  ReplicaId from_replica;
  ReplicaId to_replica;
  uint64_t token = 0;
  Index from;
  // Changes when files that hold the entries asked for are replaced: pieces of two editions do not
  // fit together (docs/internals/compaction.md, "Copying a compacted log").
  uint64_t edition = 0;
  Index consistent_from;  // of the log that it is from
  std::vector<Entry> entries;
};

// Asks for the newest saved state (docs/internals/formats.md, "Derived state") up to entry `from`,
// from this byte on.
struct StateRequest {
  GroupId group;
  ReplicaId from_replica;
  ReplicaId to_replica;
  uint64_t token = 0;
  Index from;
  uint64_t position = 0;
};
// The answer: a part of the state up to entry `from`, which has `total` bytes. 0: there is none.
struct StatePiece {
  GroupId group;
  ReplicaId from_replica;
  ReplicaId to_replica;
  uint64_t token = 0;
  Index from;
  uint64_t position = 0;
  uint64_t total = 0;
  std::string bytes;  // at most kMaxStatePieceBytes
};
inline constexpr size_t kMaxStatePieceBytes = 128 * limits::kKiB;

using PieceMessage = std::variant<PieceRequest, Piece, StateRequest, StatePiece>;

struct Packet {
  NodeId from;
  NodeId to;
  std::optional<NodeHeartbeat> heartbeat;
  std::vector<Message> messages;  // all from `from` and to `to`
  std::vector<PieceMessage> pieces;
};

// The entries' frames are shared, not copied.
OutgoingPacket EncodePacket(const Packet& packet);

// What EncodePacket wrote, from bytes that may be hostile; entries share `bytes`. Every entry is
// verified with its checksums, and belongs to the group of its message. DATA_LOSS says what is
// wrong.
absl::StatusOr<Packet> DecodePacket(const SharedBytes& bytes);

// Bytes of the entries of a message, which count for kPacketBytes.
[[nodiscard]] size_t EntryBytes(const Message& message);
[[nodiscard]] size_t EntryBytes(const PieceMessage& message);
[[nodiscard]] NodeId ReceiverOf(const PieceMessage& message);

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_PACKET_H_
