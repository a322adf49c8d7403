// The keys of the records in @queues. docs/internals/formats.md describes them.
#ifndef VARVE_SERVER_QUEUES_CORE_STORED_KEYS_H_
#define VARVE_SERVER_QUEUES_CORE_STORED_KEYS_H_

#include <cstdint>
#include <string>
#include <string_view>

namespace varve::server::queues {

// The first byte of a key. A new leader loads the kinds before kBacklog, in this order.
enum class KeyKind : char {
  kTotals = 'a',
  kDefinition = 'b',   // queue
  kProgress = 'c',     // queue
  kSession = 'd',      // session
  kConsumer = 'e',     // session, consumer
  kCursor = 'f',       // queue, partition of its topic
  kTaken = 'g',        // queue, last id of a chunk
  kGarbage = 'h',      // number
  kDeleted = 'i',      // queue
  kPolicy = 'k',       // the policy's name, or nothing for the version of the policies
  kShared = 'l',       // nothing, for the totals; or the number of a shared chunk, for a change
  kBacklog = 'm',      // queue, BacklogKind, ...
  kReferences = 'r',   // number of a shared chunk
  kSharedChunk = 's',  // number
};

enum class BacklogKind : char {
  kDelayed = 'd',     // generation, due time, number
  kChunk = 'm',       // last id
  kSeen = 's',        // deduplication id
  kSeenExpiry = 't',  // expiry, deduplication id
};

inline constexpr size_t kKeyNumberBytes = 8;
// What follows the BacklogKind begins here.
inline constexpr size_t kBacklogPrefixBytes = 2 + kKeyNumberBytes;

// Numbers are big-endian, so that keys sort by them.
std::string Key(KeyKind kind);
std::string Key(KeyKind kind, uint64_t first);
std::string Key(KeyKind kind, uint64_t first, uint64_t second);
std::string BacklogKey(uint64_t queue, BacklogKind kind);
std::string ChunkKey(uint64_t queue, uint64_t last_id);
std::string WithNumber(std::string key, uint64_t number);
// The number that begins at byte `position`; 0 if the key is too short.
uint64_t NumberAt(std::string_view key, size_t position);

// Whether the record's value is a chunk, of which the state store keeps only the index.
bool IsChunkKey(std::string_view key);
bool IsDelayedKey(std::string_view key);
// The key must be that of a delayed message.
int64_t DueTimeIn(std::string_view key);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_STORED_KEYS_H_
