#include "server/object_storage/archive/archive_check.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include <functional>

#include "common/base/error.h"
#include "server/object_storage/archive/object_scan.h"

namespace varve::server {
namespace {

constexpr size_t kArchiveReadsAtOnce = 8;
constexpr size_t kArchiveBytesAtOnce = size_t{12} << 20;
// Up to so many single rows are listed one by one, since their log may have far more.
constexpr size_t kMostSeparateListings = 32;

// What the sizes in a listing say about the node.
absl::Status CheckListedSizes(const ArchivePlace& place, const ArchiveCheck::Node& node) {
  if (node.object_bytes < node.row.object_bytes)
    return ObjectError(ObjectState::kMissing, RowKey(place, node.row),
                       node.object_bytes == 0 ? "is missing" : "is cut off");
  if (node.row.level > 0 || node.part_bytes >= node.row.bytes) return absl::OkStatus();
  const auto part = static_cast<uint32_t>(std::countr_one(node.parts_seen));
  return ObjectError(ObjectState::kMissing, PartKey(place, node.row.id, part),
                     part == 0 ? "is missing" : "is missing, or an earlier part is cut off");
}

}  // namespace

ArchiveCheck::ArchiveCheck(AsyncStore store, const DirectoryId& generation, Options options)
    : store_(store),
      generation_(generation),
      options_(std::move(options)),
      known_(options_.known != nullptr ? *options_.known : own_contents_) {
  for (const std::string& key : options_.suspects)
    if (const auto id = UploadOfKey(generation_, key)) suspect_uploads_.insert(*id);
}

void ArchiveCheck::AddList(GroupId group, const ArchiveList& list) {
  has_lists_ = true;
  NoteLosses(group, GapsOf(list), list.start);
  for (const ArchiveRow& row : list.rows) AddRow(group, row, {list.start, list.end()});
}

void ArchiveCheck::AddRow(GroupId group, const ArchiveRow& row, OffsetRange wanted) {
  unvisited_.push_back({group, row, wanted});
}

AsyncStatus ArchiveCheck::Run() {
  const Future<absl::Status> read(store_.home());
  reads_done_ = read.InlineSetter();
  store_.home().Post(lifetime_.Guard([this] { Advance(); }));
  VARVE_CO_RETURN_IF_ERROR(co_await read);
  if (options_.lists && !nodes_.empty()) {
    VARVE_CO_RETURN_IF_ERROR(co_await List());
    VARVE_CO_RETURN_IF_ERROR(co_await Judge());
  }
  co_return co_await Confirm();
}

// --- Reads

// Parts go before further rows, so that few indexes are in memory.
void ArchiveCheck::Advance() {
  while (in_flight_ < kArchiveReadsAtOnce && held_bytes_ < kArchiveBytesAtOnce) {
    if (!unread_.empty()) {
      ++in_flight_;
      held_bytes_ += unread_.front().bytes;
      Read(unread_.front());
      unread_.pop_front();
    } else if (!awaits_page_ && !unvisited_.empty()) {
      Node next = std::move(unvisited_.front());
      unvisited_.pop_front();
      Visit(std::move(next));
    } else {
      break;
    }
  }
  if (in_flight_ == 0) EndReads(absl::OkStatus());
}

// The lists of several restore points share rows, and an older one wants more of a page.
void ArchiveCheck::Visit(Node next) {
  const auto [at, added] = node_of_.try_emplace({next.group, next.row.id}, nodes_.size());
  if (!added && nodes_[at->second].wanted.from <= next.wanted.from) return;
  Node& node = added ? nodes_.emplace_back(next) : nodes_[at->second];
  node.wanted = next.wanted;
  const bool must_read =
      added && (options_.reads == Reads::kAll || suspect_uploads_.contains(at->first));
  const bool has_content =
      node.row.level > 0 || (node.row.has_losses && options_.reads != Reads::kPages);
  if (const auto known = known_.find(at->first); known != known_.end() && !must_read)
    return Expand(at->second, known->second);
  if (!must_read && !(added && has_content)) return;
  awaits_page_ = node.row.level > 0;
  unread_.push_back({at->second, RowKey(PlaceOf(node), node.row), node.row.object_bytes});
}

void ArchiveCheck::Read(const Object& object) {
  auto take = [this, object](absl::StatusOr<ObjectPart> part) {
    const absl::StatusOr<SharedBytes> got = WholeRangeOf(object.key, object.bytes, std::move(part));
    if (!got.ok()) return OnChecked(object, {}, got.status());
    OnChecked(object, *got, AboutObject(object.key, Check(object, got->view())));
  };
  store_.objects().Get(object.key, {0, object.bytes}, store_.home(),
                       lifetime_.Guard(std::move(take)));
}

absl::Status ArchiveCheck::Check(const Object& object, std::string_view bytes) {
  if (object.index != nullptr) {
    const std::vector<ArchiveBlock>& blocks = object.index->blocks;
    for (size_t i = object.first_block; i < blocks.size() && blocks[i].part == object.part; ++i)
      VARVE_RETURN_IF_ERROR(
          VerifyArchiveBlock(blocks[i], bytes.substr(blocks[i].position, blocks[i].bytes)));
    return absl::OkStatus();
  }
  const Node& node = nodes_[object.node];
  RowContent content;
  if (node.row.level == 0) {
    VARVE_ASSIGN_OR_RETURN(SegmentIndex index, DecodeSegmentIndex(node.row, bytes));
    content.lost = index.lost;
    QueueParts(object.node, std::make_shared<const SegmentIndex>(std::move(index)));
    if (!node.row.has_losses) return absl::OkStatus();
  } else {
    VARVE_ASSIGN_OR_RETURN(content.rows, DecodeArchivePage(node.row, bytes));
    content.lost = GapsAmong(content.rows, {node.row.span.base_offset, node.row.span.next_offset});
  }
  Expand(object.node, known_[{node.group, node.row.id}] = std::move(content));
  return absl::OkStatus();
}

void ArchiveCheck::QueueParts(size_t node, const std::shared_ptr<const SegmentIndex>& index) {
  const std::vector<ArchiveBlock>& blocks = index->blocks;
  for (size_t first = 0, i = 0; i < blocks.size(); ++i) {
    if (blocks[i].position == 0) first = i;
    if (i + 1 < blocks.size() && blocks[i + 1].part == blocks[i].part) continue;
    std::string key = PartKey(PlaceOf(nodes_[node]), nodes_[node].row.id, blocks[i].part);
    if (options_.reads == Reads::kAll || options_.suspects.contains(key))
      unread_.push_back({node, std::move(key), size_t{blocks[i].position} + blocks[i].bytes, index,
                         blocks[i].part, first});
  }
}

void ArchiveCheck::Expand(size_t node, const RowContent& content) {
  const GroupId group = nodes_[node].group;
  const OffsetRange wanted = nodes_[node].wanted;
  NoteLosses(group, content.lost, wanted.from);
  for (auto row = content.rows.rbegin(); row != content.rows.rend(); ++row)
    if (row->span.next_offset > wanted.from && row->span.base_offset < wanted.to)
      unvisited_.push_front({group, *row, wanted, node});
}

void ArchiveCheck::NoteLosses(GroupId group, const std::vector<OffsetRange>& lost, Offset from) {
  for (const OffsetRange& offsets : lost)
    if (offsets.to > from) losses_.insert({group, std::max(offsets.from, from), offsets.to});
}

void ArchiveCheck::OnChecked(const Object& object, const SharedBytes& /*bytes*/,
                             const absl::Status& status) {
  if (!IsUnreadable(status) || options_.identity_key.empty()) return EndRead(object, status);
  nodes_[object.node].fault.Update(status);
  EndRead(object, absl::OkStatus());
}

void ArchiveCheck::EndRead(const Object& object, const absl::Status& status) {
  --in_flight_;
  held_bytes_ -= object.bytes;
  if (nodes_[object.node].row.level > 0) awaits_page_ = false;
  status.ok() ? Advance() : EndReads(status);
}

// The check may be destroyed within this call.
void ArchiveCheck::EndReads(const absl::Status& status) {
  lifetime_.Renew();
  std::exchange(reads_done_, nullptr)(status);
}

// --- The listing

AsyncStatus ArchiveCheck::List() {
  if (!has_lists_ && options_.reads == Reads::kAll && nodes_.size() <= kMostSeparateListings) {
    const auto scan = [this](size_t i) {
      const std::string stem = UploadStem(PlaceOf(nodes_[i]), nodes_[i].row.id);
      return Scan(stem, {stem});
    };
    co_return co_await ForEachIndex(nodes_.size(), kMostSeparateListings, scan);
  }
  std::vector<std::string> folders;
  std::optional<GroupId> previous;
  for (const auto& [id, node] : node_of_)
    if (std::exchange(previous, id.first) != id.first)
      folders.push_back(ArchivePrefix(PlaceOf(nodes_[node])));
  std::string root = folders.size() == 1 ? folders.front() : ArchivePrefix(generation_);
  co_return co_await Scan(std::move(root), std::move(folders));
}

AsyncStatus ArchiveCheck::Scan(std::string root, std::vector<std::string> prefixes) {
  ObjectScan scan{std::move(root), std::move(prefixes), std::bind_front(&ArchiveCheck::Note, this)};
  co_return (co_await ScanObjects(store_, std::move(scan))).status();
}

ArchiveCheck::Node* ArchiveCheck::NodeOf(const std::string& key) {
  const std::optional<UploadId> id = UploadOfKey(generation_, key);
  const auto at = id ? node_of_.find(*id) : node_of_.end();
  return at == node_of_.end() ? nullptr : &nodes_[at->second];
}

void ArchiveCheck::Note(const ObjectInfo& object) {
  Node* const node = NodeOf(object.key);
  if (node == nullptr) return;
  const std::string_view suffix = std::string_view(object.key).substr(object.key.rfind('.') + 1);
  uint32_t part = 0;
  std::from_chars(suffix.data(), suffix.data() + suffix.size(), part);
  if (object.key == RowKey(PlaceOf(*node), node->row)) {
    node->object_bytes = object.size;
  } else if (object.key == PartKey(PlaceOf(*node), node->row.id, part)) {
    node->part_bytes += object.size;
    if (part < 64) node->parts_seen |= uint64_t{1} << part;
  } else {
    return;
  }
  if (object.frozen) listed_cold_.insert(object.key);
  if (options_.damaged.contains(object.key))
    node->fault.Update(ObjectError(ObjectState::kDamaged, object.key, "has failed a check"));
}

// What the listing shows comes first, because the next listing also shows when it is repaired.
AsyncStatus ArchiveCheck::Judge() {
  std::set<std::string> cold = std::move(listed_cold_);
  if (options_.probe != nullptr) {
    VARVE_CO_ASSIGN_OR_RETURN(cold, co_await options_.probe->Run(std::move(cold)));
  }
  for (Node& node : nodes_) {
    const absl::Status listed = CheckListedSizes(PlaceOf(node), node);
    if (listed.ok() && node.row.level == 0 && ObjectStateOf(node.fault) == ObjectState::kMissing)
      co_return MakeError(Reason::OFFSET_NOT_AVAILABLE, "object ", ObjectKeyOf(node.fault),
                          " was missing for a moment");
    if (!listed.ok()) node.fault = listed;
    node.hidden = listed.ok() && !node.fault.ok();
  }
  for (const std::string& key : cold) {
    Node& node = *NodeOf(key);
    if (ObjectStateOf(node.fault) == ObjectState::kMissing ||
        (node.hidden && ObjectKeyOf(node.fault) != key))
      continue;
    node.fault = ObjectError(ObjectState::kCold, key, "is in an archive storage class");
    node.hidden = false;
  }
  co_return absl::OkStatus();
}

// A directory that is not mounted lacks every object, and has lost none. A restore knows no
// identity object, but its store explains a missing object when that is read.
AsyncStatus ArchiveCheck::Confirm() {
  const auto faulty = std::ranges::find_if(nodes_, [](const Node& one) { return !one.fault.ok(); });
  if (faulty == nodes_.end()) co_return absl::OkStatus();
  if (!options_.identity_key.empty())
    co_return co_await CheckOwnStore(store_, options_.identity_key);
  const absl::StatusOr<ObjectPart> object = co_await store_.Get(ObjectKeyOf(faulty->fault), 0, 1);
  co_return object.ok() || absl::IsNotFound(object.status()) ? faulty->fault : object.status();
}

}  // namespace varve::server
