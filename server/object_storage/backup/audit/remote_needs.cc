#include "server/object_storage/backup/audit/remote_needs.h"

#include <algorithm>

namespace varve::server {

RemoteNeeds::Version RemoteNeeds::VersionOf(const stored::LogCut& cut) {
  return {cut.archive_bytes(), cut.newest_upload_ms(), cut.archive_crc()};
}

void RemoteNeeds::NotePoint(const Manifest& point) {
  std::map<GroupId, std::string> names;
  for (const stored::LogImage& image : point.logs()) {
    if (image.cut().archive_bytes() == 0) continue;
    const GroupId group(image.cut().group_id());
    Log& log = logs_[group];
    if (log.name.empty()) {
      if (names.empty()) names = PartitionNames(point);
      log.name = names[group];
    }
    NoteCut(image.cut(), NameOf(point).round, &log);
  }
}

void RemoteNeeds::NoteCut(const stored::LogCut& cut, RoundId round, Log* log) {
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

void RemoteNeeds::NoteList(const std::shared_ptr<Run>& run, const ArchiveList& list) {
  run->read = true;
  run->start = list.start;
  run->gaps = GapsOf(list);
  AddRows(run->group, list.rows, {{}, run, run, list.start});
}

void RemoteNeeds::AddRows(GroupId group, const std::vector<ArchiveRow>& rows, const Upload& user) {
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

void RemoteNeeds::Propagate() {
  int top = 0;
  for (const auto& [id, upload] : uploads_) top = std::max<int>(top, upload.row.level);
  for (int level = top; level > 0; --level)
    for (const auto& [id, upload] : uploads_)
      if (upload.row.level == level) AddRows(id.first, upload.rows, upload);
}

void RemoteNeeds::Prune(const std::vector<PointName>& points) {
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
}

const RemoteNeeds::Upload* RemoteNeeds::Find(const std::string& key) const {
  const GroupId group = GroupOfArchiveKey(generation_, key).value_or(GroupId{});
  const std::optional<ArchiveId> id = IdOfArchiveKey({generation_, group}, key);
  const auto at = id ? uploads_.find({group, *id}) : uploads_.end();
  return at == uploads_.end() ? nullptr : &at->second;
}

NeededObject RemoteNeeds::ObjectOf(GroupId group, const Upload& upload) const {
  const ArchiveRow& row = upload.row;
  const ArchivePlace place{generation_, group};
  return {RowKey(place, row), row.object_bytes + (row.level == 0 ? row.bytes : 0), upload.points(),
          row, place};
}

void RemoteNeeds::AddLosses(PointLosses* losses) const {
  std::multimap<GroupId, const Upload*> lacking;
  for (const auto& [id, upload] : uploads_)
    if (!upload.lost.empty()) lacking.emplace(id.first, &upload);
  for (const std::shared_ptr<Run>& run : runs_) {
    if (!run->read) continue;
    const auto add = [&](const std::vector<OffsetRange>& lost) {
      for (const OffsetRange& offsets : lost)
        AddLoss({logs_.at(run->group).name, std::max(offsets.from, run->start), offsets.to},
                run->points, losses);
    };
    add(run->gaps);
    for (auto [at, end] = lacking.equal_range(run->group); at != end; ++at)
      if (at->second->points().Contains(run->points.first)) add(at->second->lost);
  }
}

}  // namespace varve::server
