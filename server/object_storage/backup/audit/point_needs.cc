#include "server/object_storage/backup/audit/point_needs.h"

#include <algorithm>

#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::server {

void RoundSpan::Add(RoundSpan other) {
  first = std::min(first, other.first);
  last = std::max(last, other.last);
}

std::span<const PointName> PointsWithin(const std::vector<PointName>& points, RoundSpan span) {
  return {std::ranges::lower_bound(points, span.first, {}, &PointName::round),
          std::ranges::upper_bound(points, span.last, {}, &PointName::round)};
}

bool HasExpired(const std::vector<PointName>& points, RoundSpan span) {
  return !points.empty() && span.last < points.back().round && PointsWithin(points, span).empty();
}

std::string LostRecords::ToString() const {
  if (!messages.empty()) return StrCat(partition, ": ", ToValidUtf8(messages));
  return StrCat(partition, ": offsets ", from, " to ", to - 1, " are lost");
}

void AddLoss(const LostRecords& lost, RoundSpan points, PointLosses* losses) {
  if (lost.from < lost.to) losses->try_emplace(lost, points).first->second.Add(points);
}

void AddLossesOf(const Manifest& point, PointLosses* losses) {
  const RoundId round = NameOf(point).round;
  std::map<GroupId, std::string> names;
  for (const stored::LogImage& image : point.logs()) {
    for (const stored::LogExtent& extent : image.extents()) {
      for (const stored::LostOffsetRange& lost : extent.lost()) {
        if (names.empty()) names = PartitionNames(point);
        AddLoss({names[GroupId(image.cut().group_id())],
                 Offset(std::max(lost.first(), image.cut().start_offset())), Offset(lost.next()),
                 lost.lost_messages()},
                {round, round}, losses);
      }
    }
  }
}

std::vector<std::string> DescribeLosses(const PointLosses& losses) {
  std::vector<std::string> lines;
  for (const auto& [lost, points] : losses)
    if (lines.size() < kMostListedLosses) lines.push_back(lost.ToString());
  return lines;
}

PointNeeds::Version PointNeeds::VersionOf(const stored::LogCut& cut) {
  return {cut.archive_bytes(), cut.newest_upload_ms(), cut.archive_crc()};
}

void PointNeeds::NotePoint(const Manifest& point, uint64_t bytes) {
  const RoundId round = NameOf(point).round;
  PackSizes objects = PacksOf(point);
  objects[PointKey(NameOf(point))] = bytes;
  for (const auto& [key, size] : objects) {
    NeededObject& object =
        listed_.try_emplace(key, NeededObject{key, size, {round, round}}).first->second;
    object.bytes = std::max(object.bytes, size);
    object.points.Add({round, round});
  }
  AddLossesOf(point, &stated_losses_);
  // The point is partial for these logs, and does not claim that the store has their segments.
  std::set<uint64_t> uncopied;
  for (const stored::StalePartition& stale : point.stale())
    if (stale.awaits_copy()) uncopied.insert(stale.group_id());
  std::map<GroupId, std::string> names;
  for (const stored::LogImage& image : point.logs()) {
    if (image.cut().archive_bytes() == 0 || uncopied.contains(image.cut().group_id())) continue;
    const GroupId group(image.cut().group_id());
    Log& log = logs_[group];
    if (log.name.empty()) {
      if (names.empty()) names = PartitionNames(point);
      log.name = names[group];
    }
    NoteCut(image.cut(), round, &log);
  }
}

void PointNeeds::NoteCut(const stored::LogCut& cut, RoundId round, Log* log) {
  const bool newest = log->newest == nullptr || round > log->newest->points.last;
  const bool oldest = log->oldest == nullptr || round < log->oldest->points.first;
  const std::shared_ptr<Run> next = newest ? log->newest : oldest ? log->oldest : nullptr;
  if (next != nullptr && !next->expired && next->version == VersionOf(cut))
    return next->points.Add({round, round});
  runs_.push_back(
      std::make_shared<Run>(Run{GroupId(cut.group_id()), VersionOf(cut), {round, round}}));
  if (newest) log->newest = runs_.back();
  if (oldest) log->oldest = runs_.back();
}

void PointNeeds::NoteList(const std::shared_ptr<Run>& run, const ArchiveList& list) {
  run->read = true;
  run->start = list.start;
  run->gaps = GapsOf(list);
  AddRows(run->group, list.rows, {{}, run, run, list.start});
}

void PointNeeds::AddRows(GroupId group, const std::vector<ArchiveRow>& rows, const Upload& user) {
  for (const ArchiveRow& row : rows) {
    if (row.span.next_offset <= user.start) continue;
    Upload& upload =
        uploads_.try_emplace({group, row.id}, Upload{row, user.first, user.last, user.start})
            .first->second;
    if (user.points().first < upload.points().first) upload.first = user.first;
    if (user.points().last > upload.points().last) upload.last = user.last;
    upload.start = std::min(upload.start, user.start);
  }
}

void PointNeeds::Propagate() {
  int top = 0;
  for (const auto& [id, upload] : uploads_) top = std::max<int>(top, upload.row.level);
  for (int level = top; level > 0; --level)
    for (const auto& [id, upload] : uploads_)
      if (const auto page = contents_.find(id);
          upload.row.level == level && page != contents_.end())
        AddRows(id.first, page->second.rows, upload);
}

void PointNeeds::Prune(const std::vector<PointName>& points) {
  Propagate();
  std::set<GroupId> groups;
  for (const std::shared_ptr<Run>& run : runs_) {
    run->expired = HasExpired(points, run->points);
    if (!run->expired) groups.insert(run->group);
  }
  std::erase_if(runs_, [](const std::shared_ptr<Run>& run) { return run->expired; });
  std::erase_if(logs_, [&](const auto& log) { return !groups.contains(log.first); });
  std::erase_if(uploads_, [&](const auto& upload) {
    return !groups.contains(upload.first.first) || HasExpired(points, upload.second.points());
  });
  std::erase_if(contents_, [this](const auto& one) { return !uploads_.contains(one.first); });
  std::erase_if(listed_, [&](const auto& one) { return HasExpired(points, one.second.points); });
  std::erase_if(stated_losses_, [&](const auto& lost) { return HasExpired(points, lost.second); });
}

void PointNeeds::AddRowsTo(ArchiveCheck* check) {
  Propagate();
  for (const auto& [id, upload] : uploads_)
    check->AddRow(id.first, upload.row, {upload.start, upload.row.span.next_offset});
}

void PointNeeds::NoteChecked(const ArchiveCheck& check) {
  Propagate();
  for (const ArchiveCheck::Node& node : check.nodes())
    if (const auto at = uploads_.find({node.group, node.row.id}); at != uploads_.end())
      at->second.fault = ObjectKeyOf(node.fault);
  for (const std::shared_ptr<Run>& run : runs_) run->checked = run->read;
}

void PointNeeds::NoteFault(const std::string& key) {
  const auto at = uploads_.find(UploadOfKey(generation_, key).value_or(UploadId()));
  if (at != uploads_.end()) at->second.fault = key;
}

void PointNeeds::NoteAudit(const Manifest& point, const stored::BackupAnswer& audit) {
  const RoundId round = NameOf(point).round;
  for (const stored::RemoteLoss& lost : audit.remote_losses())
    if (const auto log = logs_.find(GroupId(lost.group_id())); log != logs_.end())
      AddLoss({log->second.name, Offset(lost.offsets().first()), Offset(lost.offsets().next())},
              {round, round}, &stated_losses_);
  if (!NameOf(point).complete) return;
  // The leader may remember a page or an index that can no longer be read.
  for (auto& [id, upload] : uploads_) {
    const bool unread = (upload.row.level > 0 || upload.row.has_losses) && !contents_.contains(id);
    if (upload.points().last == round && !unread) upload.fault.clear();
  }
}

std::vector<NeededObject> PointNeeds::Objects(bool only_faulty) const {
  std::vector<NeededObject> objects;
  for (const auto& [key, object] : listed_)
    if (!only_faulty || !object.fault.empty()) objects.push_back(object);
  for (const auto& [id, upload] : uploads_)
    if (!only_faulty || !upload.fault.empty()) objects.push_back(ObjectOf(id.first, upload));
  return objects;
}

std::optional<NeededObject> PointNeeds::Find(const std::string& key) const {
  if (const auto at = listed_.find(key); at != listed_.end()) return at->second;
  if (const auto point = ParsePointKey(key))
    return NeededObject{key, 0, {point->round, point->round}};
  const auto at = uploads_.find(UploadOfKey(generation_, key).value_or(UploadId()));
  return at == uploads_.end() ? std::nullopt : std::optional(ObjectOf(at->first.first, at->second));
}

NeededObject PointNeeds::ObjectOf(GroupId group, const Upload& upload) const {
  const ArchiveRow& row = upload.row;
  const ArchivePlace place{generation_, group};
  return {RowKey(place, row),
          row.object_bytes + (row.level == 0 ? row.bytes : 0),
          upload.points(),
          upload.fault,
          row,
          place};
}

PointLosses PointNeeds::Losses() const {
  PointLosses losses = stated_losses_;
  std::multimap<GroupId, UploadId> lacking;
  for (const auto& [id, content] : contents_)
    if (!content.lost.empty() && uploads_.contains(id)) lacking.emplace(id.first, id);
  for (const std::shared_ptr<Run>& run : runs_) {
    if (!run->read) continue;
    const auto add = [&](const std::vector<OffsetRange>& lost) {
      for (const OffsetRange& offsets : lost)
        AddLoss({logs_.at(run->group).name, std::max(offsets.from, run->start), offsets.to},
                run->points, &losses);
    };
    add(run->gaps);
    for (auto [at, end] = lacking.equal_range(run->group); at != end; ++at)
      if (uploads_.at(at->second).points().Contains(run->points.first))
        add(contents_.at(at->second).lost);
  }
  return losses;
}

}  // namespace varve::server
