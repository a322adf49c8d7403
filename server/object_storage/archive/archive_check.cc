#include "server/object_storage/archive/archive_check.h"

#include <algorithm>
#include <bit>
#include <charconv>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/download_cache.h"

namespace varve::server {
namespace {

// Up to so many uploads of one log are listed one by one, since the log may have far more.
constexpr size_t kMostSeparateListings = 32;

}  // namespace

ArchiveCheck::ArchiveCheck(const ArchiveParts& parts, std::vector<ArchivedRange> ranges,
                           std::set<std::string> unreadable, Pages known)
    : parts_(parts),
      generation_(parts.catalogue.generation()),
      ranges_(std::move(ranges)),
      unreadable_(std::move(unreadable)),
      known_(std::move(known)) {
  std::ranges::sort(ranges_, {}, &ArchivedRange::group);
}

ArchivePlace ArchiveCheck::PlaceOf(const Node& node) const {
  return {generation_, ranges_[node.range].group};
}

void ArchiveCheck::ReadBack(SegmentVerifier& verifier, std::optional<std::set<std::string>> keys) {
  verifier_ = &verifier;
  verified_keys_ = std::move(keys);
}

void ArchiveCheck::Run(Reply<std::vector<SegmentFault>> reply) {
  reply_ = std::move(reply);
  for (size_t i = ranges_.size(); i-- > 0;) {
    NoteLosses(i, GapsOf(*ranges_[i].list));
    Push(ranges_[i].list->rows, i, std::nullopt);
  }
  Walk();
}

void ArchiveCheck::Push(const std::vector<ArchiveRow>& rows, size_t range,
                        std::optional<size_t> page) {
  for (auto row = rows.rbegin(); row != rows.rend(); ++row)
    if (row->span.next_offset > ranges_[range].from && row->span.base_offset < ranges_[range].end)
      unvisited_.push_back({*row, range, page});
}

void ArchiveCheck::Walk() {
  while (!unvisited_.empty()) {
    const Node& node = nodes_.emplace_back(std::move(unvisited_.back()));
    unvisited_.pop_back();
    const Upload upload{PlaceOf(node).group, node.row.id};
    node_of_[upload] = nodes_.size() - 1;
    if (node.row.level == 0 && !node.row.has_losses) continue;
    auto page = known_.extract(upload);
    if (page.empty())
      return parts_.store.Get(
          RowKey(PlaceOf(node), node.row), {0, node.row.object_bytes}, parts_.home,
          lifetime_.Guard([this](const absl::StatusOr<ObjectPart>& object) { OnObject(object); }));
    AddPage(std::move(page.mapped()));
  }
  Verify();
}

void ArchiveCheck::OnObject(const absl::StatusOr<ObjectPart>& object) {
  Node& node = nodes_.back();
  const std::string key = RowKey(PlaceOf(node), node.row);
  const absl::StatusOr<SharedBytes> bytes = WholeRangeOf(key, {0, node.row.object_bytes}, object);
  const absl::Status status = bytes.ok() ? OpenLastNode(bytes->view()) : bytes.status();
  if (!status.ok() && !IsUnreadable(status)) return Finish(status);
  if (!status.ok()) node.unusable = key;
  Walk();
}

absl::Status ArchiveCheck::OpenLastNode(std::string_view bytes) {
  const Node& node = nodes_.back();
  if (node.row.level == 0) {
    VARVE_ASSIGN_OR_RETURN(const SegmentIndex index, DecodeSegmentIndex(node.row, bytes));
    NoteLosses(node.range, index.lost);
  } else {
    VARVE_ASSIGN_OR_RETURN(std::vector<ArchiveRow> rows, DecodeArchivePage(node.row, bytes));
    AddPage(std::move(rows));
  }
  return absl::OkStatus();
}

void ArchiveCheck::AddPage(std::vector<ArchiveRow> rows) {
  const Node& node = nodes_.back();
  NoteLosses(node.range, GapsAmong(rows, {node.row.span.base_offset, node.row.span.next_offset}));
  Push(pages_[{PlaceOf(node).group, node.row.id}] = std::move(rows), node.range, nodes_.size() - 1);
}

void ArchiveCheck::NoteLosses(size_t range, const std::vector<OffsetRange>& lost) {
  const ArchivedRange& wanted = ranges_[range];
  for (const OffsetRange& offsets : lost)
    if (offsets.to > wanted.from)
      losses_[wanted.group].push_back({std::max(offsets.from, wanted.from), offsets.to});
}

// Reading takes long, so the listing comes last.
void ArchiveCheck::Verify() {
  std::vector<SegmentVerifier::Segment> segments;
  if (verified_keys_) {
    for (const std::string& key : *verified_keys_)
      if (const Node* node = NodeOf(key); node != nullptr && node->row.level == 0)
        segments.push_back({PlaceOf(*node), node->row, key});
  } else {
    for (const Node& node : nodes_)
      if (node.row.level == 0) segments.push_back({PlaceOf(node), node.row});
  }
  if (verifier_ == nullptr || segments.empty()) return List();
  verifier_->Verify(std::move(segments),
                    lifetime_.Guard([this](absl::StatusOr<SegmentVerifier::Outcome> outcome) {
                      if (!outcome.ok()) return Finish(outcome.status());
                      read_back_ = *std::move(outcome);
                      List();
                    }));
}

void ArchiveCheck::List() {
  const bool is_part = ranges_.size() == 1 && ranges_[0].from > ranges_[0].list->start;
  if (is_part && !nodes_.empty() && nodes_.size() <= kMostSeparateListings) {
    for (const Node& node : nodes_) {
      const std::string stem = UploadStem(PlaceOf(node), node.row.id);
      Scan(stem, {stem});
    }
    return;
  }
  std::vector<std::string> folders;
  folders.reserve(ranges_.size());
  for (const ArchivedRange& range : ranges_)
    folders.push_back(ArchivePrefix(ArchivePlace{generation_, range.group}));
  std::string root = folders.size() == 1 ? folders.front() : ArchivePrefix(generation_);
  Scan(std::move(root), std::move(folders));
}

void ArchiveCheck::Scan(std::string root, std::vector<std::string> prefixes) {
  ++scanning_;
  scans_.emplace_back(parts_.store, parts_.home, std::move(root))
      .Run(
          std::move(prefixes), [this](const ObjectInfo& object) { Note(object); },
          [this](const absl::Status& status) {
            scan_status_.Update(status);
            if (--scanning_ > 0) return;
            scan_status_.ok() ? Judge() : Finish(scan_status_);
          });
}

ArchiveCheck::Node* ArchiveCheck::NodeOf(const std::string& key) {
  const GroupId group = GroupOfArchiveKey(generation_, key).value_or(GroupId{});
  const std::optional<ArchiveId> id = IdOfArchiveKey({generation_, group}, key);
  const auto at = id ? node_of_.find({group, *id}) : node_of_.end();
  return at == node_of_.end() ? nullptr : &nodes_[at->second];
}

void ArchiveCheck::Note(const ObjectInfo& object) {
  Node* const found = NodeOf(object.key);
  if (found == nullptr) return;
  Node& node = *found;
  const std::string_view suffix = std::string_view(object.key).substr(object.key.rfind('.') + 1);
  uint32_t part = 0;
  std::from_chars(suffix.data(), suffix.data() + suffix.size(), part);
  if (object.key == RowKey(PlaceOf(node), node.row)) {
    node.object_bytes = object.size;
  } else if (object.key == PartKey(PlaceOf(node), node.row.id, part)) {
    node.part_bytes += object.size;
    if (part < 64) node.parts_seen |= uint64_t{1} << part;
  } else {
    return;
  }
  if (!object.frozen && !unreadable_.contains(object.key) && !damaged().contains(object.key))
    return;
  node.unusable = object.key;
  node.frozen = object.frozen;
}

std::optional<SegmentFault> ArchiveCheck::FaultOf(const Node& node) const {
  const ArchivePlace place = PlaceOf(node);
  SegmentFault fault{place.group, node.row, {}, {}, node.row, {}};
  std::string_view what;
  if (node.object_bytes < node.row.object_bytes) {
    fault.key = RowKey(place, node.row);
    what = node.object_bytes == 0 ? "is missing" : "is cut off";
  } else if (!node.unusable.empty()) {
    fault.key = node.unusable;
    what = node.frozen ? std::string_view("is in an archive storage class") : kUnreadableObject;
  } else if (node.row.level == 0 && node.part_bytes < node.row.bytes) {
    const auto part = static_cast<uint32_t>(std::countr_one(node.parts_seen));
    fault.key = PartKey(place, node.row.id, part);
    what = part == 0 ? "is missing" : "is missing, or an earlier part is cut off";
  } else {
    return std::nullopt;
  }
  fault.cause = StrCat("object ", fault.key, " of the remote records from offset ",
                       node.row.span.base_offset, " to ", node.row.span.next_offset - 1, " ", what);
  const ArchiveList& list = *ranges_[node.range].list;
  fault.local = std::max(node.row.span.base_offset, list.start) >= list.local_start;
  return fault;
}

void ArchiveCheck::Locate(const Node& node, SegmentFault* fault) const {
  for (std::optional<size_t> page = node.page; page; page = nodes_[*page].page) {
    const std::vector<ArchiveRow>& rows = pages_.at({fault->group, nodes_[*page].row.id});
    fault->before.insert(fault->before.begin(), rows.begin(),
                         std::ranges::find(rows, fault->listed));
    fault->listed = nodes_[*page].row;
  }
}

// A directory that is not mounted lacks every object, and has lost none.
void ArchiveCheck::Judge() {
  std::vector<SegmentFault> faults;
  for (const Node& node : nodes_) {
    std::optional<SegmentFault> fault = FaultOf(node);
    if (!fault || (!faults.empty() && faults.back().group == fault->group &&
                   faults.back().local == fault->local))
      continue;
    Locate(node, &*fault);
    faults.push_back(*std::move(fault));
  }
  if (faults.empty() && !read_back_.missing.ok()) return Finish(read_back_.missing);
  if (faults.empty()) return Finish(faults);
  parts_.store.Get(IdentityKey(generation_, parts_.catalogue.store_token()), {0, 1}, parts_.home,
                   lifetime_.Guard([this, faults](const absl::StatusOr<ObjectPart>& identity) {
                     if (identity.ok()) return Finish(faults);
                     Finish(absl::IsNotFound(identity.status()) ? ForeignStore(parts_.store)
                                                                : identity.status());
                   }));
}

void ArchiveCheck::Finish(absl::StatusOr<std::vector<SegmentFault>> outcome) {
  std::exchange(reply_, nullptr)(std::move(outcome));
}

}  // namespace varve::server
