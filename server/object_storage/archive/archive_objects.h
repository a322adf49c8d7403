// The keys and bytes of archived segments (docs/internals/formats.md, "Archived segments"). All
// functions are pure. The decoders take untrusted bytes, and fail with DATA_LOSS or NEWER_FORMAT.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_OBJECTS_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_OBJECTS_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/log/archive_list.h"
#include "common/log/entry.h"
#include "common/log/unused_offsets.h"
#include "common/object_store/object_state.h"

namespace varve::server {

// A block ends with the entry that brings it to this size.
inline constexpr size_t kArchiveBlockBytes = size_t{256} << 10;
// A part exceeds its target size only if it has a single entry.
inline constexpr uint32_t kMaxArchivePartBytes = uint32_t{64} << 20;

// The frame of a stored object: magic, version, body and checksum.
struct ObjectFrame {
  std::string_view magic;
  uint32_t version = 0;
  std::string_view subject = "it";  // what errors call the object

  [[nodiscard]] std::string Seal(std::string_view body) const;
  [[nodiscard]] absl::StatusOr<ByteReader> Open(std::string_view bytes) const;  // reads the body
};

// The last so many hexadecimal digits, for a key.
std::string HexDigits(uint64_t value, size_t digits);

// Where the objects of one log are.
struct ArchivePlace {
  DirectoryId generation;
  GroupId group;
};

// A page, or a segment with its index and parts.
using UploadId = std::pair<GroupId, ArchiveId>;

std::string ArchivePrefix(const DirectoryId& generation);
std::string ArchivePrefix(const ArchivePlace& place);
// The controller writes this object, so a broker that finds it sees the cluster's own store.
// `token`: Catalogue::store_token.
std::string IdentityKey(const DirectoryId& generation, uint32_t token = 0);
// The error for a store without it.
absl::Status ForeignStore(const ObjectStore& store);
// The error for a store that has nothing of a partition with archived segments.
absl::Status EmptiedStore(const ObjectStore& store);
// The keys of all objects of one upload begin with this text.
std::string UploadStem(const ArchivePlace& place, const ArchiveId& id);
// Of the row's index or page.
std::string RowKey(const ArchivePlace& place, const ArchiveRow& row);
std::string PartKey(const ArchivePlace& place, const ArchiveId& id, uint32_t part);
std::string GarbageKey(const ArchivePlace& place);
// These return nullopt for a key of another form.
std::optional<GroupId> GroupOfArchiveKey(const DirectoryId& generation, std::string_view key);
std::optional<ArchiveId> IdOfArchiveKey(const ArchivePlace& place, std::string_view key);
std::optional<UploadId> UploadOfKey(const DirectoryId& generation, std::string_view key);

// Consecutive entry frames within one part.
struct ArchiveBlock {
  ArchiveSpan span;
  uint32_t part = 0;
  uint32_t position = 0;
  uint32_t bytes = 0;
};

// Every list ascends. The blocks have no gaps, neither in their offsets nor within a part.
struct SegmentIndex {
  std::vector<ArchiveBlock> blocks;
  std::vector<OffsetRange> aborted;    // batches of aborted transactions
  std::vector<OffsetRange> unknown;    // the transactional batches here have no known outcome
  std::vector<OffsetRange> lost = {};  // placeholders for lost batches

  // The block that holds `offset`; the number of blocks if the offset is beyond them.
  [[nodiscard]] size_t BlockOf(Offset offset) const;
};

// The range that holds `offset`, or null.
const OffsetRange* FindRange(const std::vector<OffsetRange>& ranges, Offset offset);

// The offsets of `span` that none of the rows has. The segments that held them were damaged.
std::vector<OffsetRange> GapsAmong(const std::vector<ArchiveRow>& rows, OffsetRange span);
// The same among the list's own rows, for the offsets that are not on the disks.
std::vector<OffsetRange> GapsOf(const ArchiveList& list);

// The encoders fill in the row that names the object.
std::string EncodeSegmentIndex(const ArchiveId& id, const SegmentIndex& index, ArchiveRow* row);
std::string EncodeArchivePage(const ArchiveId& id, const std::vector<ArchiveRow>& rows,
                              ArchiveRow* page);
// The decoders also check that the object is the one that the row describes.
absl::StatusOr<SegmentIndex> DecodeSegmentIndex(const ArchiveRow& row, std::string_view bytes);
absl::StatusOr<std::vector<ArchiveRow>> DecodeArchivePage(const ArchiveRow& page,
                                                          std::string_view bytes);
// For an index that no row describes.
absl::StatusOr<ArchiveSpan> SpanOfSegmentIndex(std::string_view bytes);

// Takes frames with a block that begins at `block`. Verifies the entries from the one that holds
// `from` up to `end`: at most `max_bytes`, but at least one. Damage behind the first ends the
// result. The entries keep at most twice their size in memory.
absl::StatusOr<std::vector<Entry>> DecodeArchivedEntries(const SharedBytes& download, size_t block,
                                                         Offset from, Offset end, size_t max_bytes);
// Verifies that `frames` are exactly the entries of the block.
absl::Status VerifyArchiveBlock(const ArchiveBlock& block, std::string_view frames);

// When the collector first found that a partition does not need an upload.
using ArchiveGarbage = std::map<ArchiveId, WallTime>;
std::string EncodeArchiveGarbage(const ArchiveGarbage& garbage);
absl::StatusOr<ArchiveGarbage> DecodeArchiveGarbage(std::string_view bytes);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_OBJECTS_H_
