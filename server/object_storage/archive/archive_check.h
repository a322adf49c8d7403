// ArchiveCheck: enumerates the objects that archive lists name, and lists or reads them.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "common/env/lifetime.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/archive/cold_probe.h"

namespace varve::server {

// What a page says, or an index that lists lost batches. These objects never change.
struct RowContent {
  std::vector<ArchiveRow> rows;
  std::vector<OffsetRange> lost;
};
using RowContents = std::map<UploadId, RowContent>;

// Offsets that the segments of a log lack, because they were lost before the upload.
struct SegmentLoss {
  GroupId group;
  Offset from;
  Offset to;
  auto operator<=>(const SegmentLoss&) const = default;
};

// Every check of remote segments is one of these. Confined to the store's executor. It runs once,
// and holds about 12 MiB of objects.
class ArchiveCheck {
 public:
  enum class Reads : uint8_t {
    kPages,
    kLosses,  // the pages, and the indexes that list lost batches
    kAll,
  };
  // What the pointers refer to must outlive the check.
  struct Options {
    Reads reads = Reads::kLosses;
    // Compares a listing with the sizes in the rows. It comes last, because reading takes long.
    bool lists = false;
    // Without it, an object in an archive storage class is a fault even while it can be read.
    ColdProbe* probe = nullptr;
    // If set, the faults go into the nodes, provided that the store has this identity object.
    // Otherwise the first fault is the result.
    std::string identity_key = {};
    std::set<std::string> suspects = {};  // keys that are read in any case
    std::set<std::string> damaged = {};   // keys that are faults without a read
    RowContents* known = nullptr;         // what need not be read again; the check adds to it
  };
  struct Node {
    GroupId group;
    ArchiveRow row;
    OffsetRange wanted;               // the other rows of a page may be deleted already
    std::optional<size_t> page = {};  // the node that holds this one
    absl::Status fault = {};          // it names an object; see ObjectStateOf
    bool hidden = false;              // a listing does not show the fault
    // What the listing shows.
    uint64_t object_bytes = 0;
    uint64_t part_bytes = 0;
    uint64_t parts_seen = 0;  // a bit for each of the first 64
  };

  ArchiveCheck(AsyncStore store, const DirectoryId& generation, Options options);
  virtual ~ArchiveCheck() = default;

  void AddList(GroupId group, const ArchiveList& list);
  // Adds the row, and those rows within it that have wanted offsets.
  void AddRow(GroupId group, const ArchiveRow& row, OffsetRange wanted);
  // It never ends within the call.
  AsyncStatus Run();

  // In the order in which they were added, and a page before its rows.
  [[nodiscard]] const std::vector<Node>& nodes() const { return nodes_; }
  [[nodiscard]] bool Has(const UploadId& id) const { return node_of_.contains(id); }
  [[nodiscard]] const RowContents& contents() const { return known_; }
  [[nodiscard]] const std::set<SegmentLoss>& losses() const { return losses_; }

 protected:
  struct Object {
    size_t node = 0;
    std::string key;
    size_t bytes = 0;
    std::shared_ptr<const SegmentIndex> index = {};  // only for a part
    uint32_t part = 0;
    size_t first_block = 0;
  };

  // A copy overrides these two steps. Each read must lead to one call of EndRead.
  virtual void Read(const Object& object);
  virtual void OnChecked(const Object& object, const SharedBytes& bytes,
                         const absl::Status& status);
  // An error ends the check.
  void EndRead(const Object& object, const absl::Status& status);

  const AsyncStore store_;
  Lifetime lifetime_;

 private:
  void Advance();
  void Visit(Node next);
  absl::Status Check(const Object& object, std::string_view bytes);
  void QueueParts(size_t node, const std::shared_ptr<const SegmentIndex>& index);
  void Expand(size_t node, const RowContent& content);
  void NoteLosses(GroupId group, const std::vector<OffsetRange>& lost, Offset from);
  void EndReads(const absl::Status& status);
  AsyncStatus List();
  AsyncStatus Scan(std::string root, std::vector<std::string> prefixes);
  Node* NodeOf(const std::string& key);
  void Note(const ObjectInfo& object);
  AsyncStatus Judge();
  AsyncStatus Confirm();
  [[nodiscard]] ArchivePlace PlaceOf(const Node& node) const { return {generation_, node.group}; }

  const DirectoryId generation_;
  const Options options_;
  std::set<UploadId> suspect_uploads_;
  RowContents own_contents_;
  RowContents& known_;
  ObjectStore::Done reads_done_;
  bool has_lists_ = false;
  std::deque<Node> unvisited_;
  std::vector<Node> nodes_;
  std::map<UploadId, size_t> node_of_;
  std::set<SegmentLoss> losses_;
  std::deque<Object> unread_;
  bool awaits_page_ = false;
  size_t in_flight_ = 0;
  size_t held_bytes_ = 0;
  std::set<std::string> listed_cold_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_
