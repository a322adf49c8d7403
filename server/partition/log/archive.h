// Archive: what partitions ask of the object store. server/object_storage/archive implements it.
#ifndef VARVE_SERVER_PARTITION_LOG_ARCHIVE_H_
#define VARVE_SERVER_PARTITION_LOG_ARCHIVE_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/log/archive_list.h"
#include "common/log/derived_state.h"
#include "common/log/entry.h"
#include "server/api/broker_service.h"

namespace varve::server {

// The offsets [from, end) of a list.
struct ArchivedRange {
  GroupId group;
  std::shared_ptr<const ArchiveList> list;
  Offset from;
  Offset end;
};

struct ArchivedEntries {
  std::vector<Entry> entries;  // verified Data entries, at least one
  StateItems outcomes;         // the aborted and unknown ranges among them
};

// Asks for the first record whose value of that kind is at least `least`.
struct ArchiveQuery {
  enum class Kind : uint8_t {
    kRecordTime,
    kMaxRecordTime,  // the first of those with the largest timestamp
    kAppendTime,
    kTerm,  // the match has the term of the record before it, or `least` - 1 if there is none
  };
  Kind kind = Kind::kRecordTime;
  int64_t least = 0;
};

// The offsets [from, end) of a local log, in which every transaction is decided.
struct SegmentUpload {
  GroupId group;
  ArchiveId id;
  Offset from;
  Offset end;
  std::shared_ptr<const StateItems> outcomes;
  // Earlier rows of the log. They identify the store until the cluster has a token for it.
  std::vector<ArchiveRow> witnesses;
  std::weak_ptr<const void> wanted;  // the upload is abandoned when this expires
};

// A segment or page that a list names, and that the store cannot serve.
struct SegmentFault {
  GroupId group;
  ArchiveRow row;
  std::string key;
  std::string cause;
  ArchiveRow listed;               // the row of the list that is `row`, or the page that holds it
  std::vector<ArchiveRow> before;  // the rows within `listed` that precede `row`
  bool local = false;              // the disks still have all its records
};

// Thread-safe. Replies run on the group's shard, never within the call, and are dropped when the
// broker stops. A store that fails or is silent gives OFFSET_NOT_AVAILABLE, and a missing or
// damaged object gives DATA_LOSS.
class Archive {
 public:
  virtual ~Archive() = default;

  // Reads from one segment, at most `max_bytes` but at least one entry.
  virtual void Read(ArchivedRange range, size_t max_bytes, Reply<ArchivedEntries> reply) = 0;
  // Begins the downloads that a Read would, as far as memory is free.
  virtual void Prefetch(ArchivedRange range) = 0;
  virtual void Find(ArchivedRange range, ArchiveQuery query,
                    Reply<std::optional<OffsetMatch>> reply) = 0;
  virtual void ReadPage(GroupId group, ArchiveRow page, Reply<std::vector<ArchiveRow>> reply) = 0;

  // The objects of the resulting row are durable.
  virtual void Upload(SegmentUpload upload, Reply<ArchiveRow> reply) = 0;
  virtual void WritePage(GroupId group, ArchiveId id, std::vector<ArchiveRow> rows,
                         Reply<ArchiveRow> reply) = 0;

  // Looks for the objects of the range in the store as it is now, and answers with the first fault.
  virtual void Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) = 0;
  // The fault that an audit has found since the last call, if any.
  virtual std::optional<SegmentFault> TakeFault(GroupId group) = 0;

  // Whether this broker's disk has so little space left that local retention yields.
  [[nodiscard]] virtual bool disk_low() const = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_ARCHIVE_H_
