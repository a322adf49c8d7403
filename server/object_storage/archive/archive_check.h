// ArchiveCheck: finds the archived segments that the store cannot serve.
#ifndef VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_
#define VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_

#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/object_storage/archive/archive_objects.h"
#include "server/object_storage/archive/archive_parts.h"
#include "server/object_storage/archive/object_scan.h"
#include "server/object_storage/archive/segment_verifier.h"
#include "server/partition/archive.h"

namespace varve::server {

// The cause of a fault ends with this text if a listing cannot show the fault.
inline constexpr std::string_view kUnreadableObject = "cannot be read";

// The offsets of each log that its segments lack, because they were lost before the upload.
using SegmentLosses = std::map<GroupId, std::vector<OffsetRange>>;

// Compares listings with the sizes in the rows, so it finds objects that are missing, cut off or in
// an archive storage class. It reads pages, the indexes that list lost batches, and what ReadBack
// asks for. Confined to the archive's executor.
class ArchiveCheck {
 public:
  using Upload = std::pair<GroupId, ArchiveId>;
  using Pages = std::map<Upload, std::vector<ArchiveRow>>;

  // The ranges are of different logs. `unreadable`: keys whose content is known to be damaged.
  // `known`: pages that need not be read.
  ArchiveCheck(const ArchiveParts& parts, std::vector<ArchivedRange> ranges,
               std::set<std::string> unreadable, Pages known = {});

  // Makes the check read these objects too, or all objects if no keys are given.
  void ReadBack(SegmentVerifier& verifier, std::optional<std::set<std::string>> keys);
  // Answers with the first fault of each log among its evicted records, and the first among its
  // local ones. A store that is not the cluster's own is an error. `reply` never runs within the
  // call, and may destroy the check.
  void Run(Reply<std::vector<SegmentFault>> reply);
  // The pages that the ranges name.
  Pages TakePages() { return std::move(pages_); }
  [[nodiscard]] const SegmentLosses& losses() const { return losses_; }
  // The keys that were read back, and are damaged.
  [[nodiscard]] const std::set<std::string>& damaged() const { return read_back_.damaged; }

 private:
  // A row, and what the listing shows of its objects.
  struct Node {
    ArchiveRow row;
    size_t range = 0;
    std::optional<size_t> page = {};  // the node that holds this one
    uint64_t object_bytes = 0;
    uint64_t part_bytes = 0;
    uint64_t parts_seen = 0;    // a bit for each of the first 64
    std::string unusable = {};  // a key
    bool frozen = false;
  };

  void Push(const std::vector<ArchiveRow>& rows, size_t range, std::optional<size_t> page);
  void Walk();
  void OnObject(const absl::StatusOr<ObjectPart>& object);
  absl::Status OpenLastNode(std::string_view bytes);
  void AddPage(std::vector<ArchiveRow> rows);
  void NoteLosses(size_t range, const std::vector<OffsetRange>& lost);
  void Verify();
  void List();
  void Scan(std::string root, std::vector<std::string> prefixes);
  Node* NodeOf(const std::string& key);
  void Note(const ObjectInfo& object);
  void Judge();
  [[nodiscard]] std::optional<SegmentFault> FaultOf(const Node& node) const;
  void Locate(const Node& node, SegmentFault* fault) const;
  [[nodiscard]] ArchivePlace PlaceOf(const Node& node) const;
  void Finish(absl::StatusOr<std::vector<SegmentFault>> outcome);

  const ArchiveParts& parts_;
  const DirectoryId generation_;
  std::vector<ArchivedRange> ranges_;
  const std::set<std::string> unreadable_;
  SegmentVerifier* verifier_ = nullptr;
  std::optional<std::set<std::string>> verified_keys_;
  SegmentVerifier::Outcome read_back_;
  Pages known_;
  Pages pages_;
  SegmentLosses losses_;
  Reply<std::vector<SegmentFault>> reply_;
  std::vector<Node> unvisited_;  // the next one last
  std::vector<Node> nodes_;      // by log and offset, and a page before its rows
  std::map<Upload, size_t> node_of_;
  std::list<ObjectScan> scans_;
  size_t scanning_ = 0;
  absl::Status scan_status_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_ARCHIVE_ARCHIVE_CHECK_H_
