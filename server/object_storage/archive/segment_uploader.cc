#include "server/object_storage/archive/segment_uploader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr size_t kSegmentReadBytes = size_t{1} << 20;
constexpr int kSingleReadsNearDamage = 64;
// Later uploads wait without a call to the store.
constexpr size_t kUploadsAtOnce = 16;

}  // namespace

ArchivePlace SegmentUploader::PlaceOf(GroupId group) const {
  return {parts_.catalogue.generation(), group};
}

SegmentUploader::Job* SegmentUploader::Find(uint64_t number) {
  const auto at = jobs_.find(number);
  return at == jobs_.end() ? nullptr : &at->second;
}

void SegmentUploader::Upload(SegmentUpload upload, Reply<ArchiveRow> reply) {
  jobs_.emplace(++last_job_, Job{{std::move(upload), parts_.part_bytes}, std::move(reply)});
  Advance();
}

void SegmentUploader::WritePage(GroupId group, const ArchiveId& id,
                                const std::vector<ArchiveRow>& rows, Reply<ArchiveRow> reply) {
  scope_.Start(StorePage(group, id, rows), std::move(reply));
}

// The first check keeps a directory that is not mounted empty, by which readers recognise it.
AsyncOr<ArchiveRow> SegmentUploader::StorePage(GroupId group, ArchiveId id,
                                               std::vector<ArchiveRow> rows) {
  ArchiveRow page;
  std::string bytes = EncodeArchivePage(id, rows, &page);
  VARVE_CO_RETURN_IF_ERROR(co_await Identify(group, rows));
  VARVE_CO_RETURN_IF_ERROR(co_await Put(RowKey(PlaceOf(group), page), std::move(bytes)));
  VARVE_CO_RETURN_IF_ERROR(co_await Identify(group, rows));
  co_return page;
}

void SegmentUploader::DropAbandoned() {
  for (auto at = jobs_.begin(); at != jobs_.end();) {
    const auto& [number, job] = *at++;
    if (job.builder.upload().wanted.expired())
      End(number, MakeError(Reason::CANCELLED, "the replica does not lead any more"));
  }
  Advance();
}

void SegmentUploader::Advance() {
  size_t begun = 0;
  for (auto& [number, job] : jobs_) {
    if (++begun > kUploadsAtOnce) return;
    if (!std::exchange(job.checking, true))
      CheckStore(number, [this, checked = number] { Find(checked)->admitted = true; });
    if (!job.admitted || job.filling || job.builder.complete() ||
        parts_held_ == static_cast<int>(kPartsAtOnce))
      continue;
    job.filling = true;
    CountParts(1);
    ReadOn(number);
  }
}

// Segments must not leave the disk for a directory that is not mounted, or that the other brokers
// do not see.
void SegmentUploader::CheckStore(uint64_t number, Task next) {
  const SegmentUpload& upload = Find(number)->builder.upload();
  scope_.Start(Identify(upload.group, upload.witnesses),
               [this, number, next = std::move(next)](const absl::Status& status) mutable {
                 if (Find(number) == nullptr) return;
                 status.ok() ? next() : End(number, status);
                 Advance();
               });
}

// A controller of release 0.2.0 writes an identity without a token into any empty directory, so
// earlier segments are better proof than that.
AsyncStatus SegmentUploader::Identify(GroupId group, std::vector<ArchiveRow> witnesses) {
  const ArchivePlace place = PlaceOf(group);
  const uint32_t token = parts_.catalogue.store_token();
  if (token != 0 || witnesses.empty())
    co_return co_await CheckOwnStore(store_, IdentityKey(place.generation, token));
  absl::StatusOr<ObjectPart> found = co_await store_.Get(RowKey(place, witnesses.back()), 0, 1);
  if (absl::IsNotFound(found.status()))
    found = co_await store_.Get(RowKey(place, witnesses.front()), 0, 1);
  co_return absl::IsNotFound(found.status()) ? EmptiedStore(parts_.store) : found.status();
}

void SegmentUploader::ReadOn(uint64_t number) {
  const Job& job = *Find(number);
  const SegmentBuilder& builder = job.builder;
  const size_t most = job.single_reads > 0 ? 1 : std::min(builder.room(), kSegmentReadBytes);
  storage::PartitionLog::ReadDone done = lifetime_.GuardOn(
      parts_.home,
      [this, number](const absl::StatusOr<storage::ReadResult>& read) { OnRead(number, read); });
  parts_.host.With(builder.upload().group, [from = builder.next(), most,
                                            done = std::move(done)](Partition* partition) mutable {
    if (partition == nullptr) return done(MakeError(Reason::NOT_LEADER, "the replica was removed"));
    partition->ReadCommittedFrom(from, most, std::move(done));
  });
}

// A part ends before the entry that would overfill it, so only a single entry can be larger.
void SegmentUploader::OnRead(uint64_t number, const absl::StatusOr<storage::ReadResult>& read) {
  Job* job = Find(number);
  if (job == nullptr) return;
  SegmentBuilder& builder = job->builder;
  const Offset before = builder.next();
  absl::Status status = read.status();
  // A read fails as a whole, even if the damage lies beyond the end of the upload.
  if (ReasonOf(status) == Reason::DATA_LOSS && job->single_reads == 0) {
    job->single_reads = kSingleReadsNearDamage;
    return ReadOn(number);
  }
  job->single_reads = std::max(job->single_reads - 1, 0);
  if (ReasonOf(status) == Reason::OFFSET_OUT_OF_RANGE)
    status = MakeError(Reason::CANCELLED, "the segment was trimmed");
  bool full = false;
  for (size_t i = 0; status.ok() && !full && i < read->entries.size(); ++i) {
    const Entry& entry = read->entries[i];
    full = builder.room() < parts_.part_bytes && entry.frame.size() > builder.room();
    if (!full) status = builder.Add(entry);
  }
  if (status.ok() && !full && builder.next() == before)
    status = MakeError(Reason::OFFSET_NOT_AVAILABLE, "the log lacks offset ", before);
  if (!status.ok()) {
    End(number, status);
  } else if (full || builder.room() == 0 || builder.complete()) {
    PutPart(number);
  } else {
    ReadOn(number);
  }
  Advance();
}

// A part counts until the store is done with it, even if its upload has ended.
void SegmentUploader::PutPart(uint64_t number) {
  Job& job = *Find(number);
  job.filling = false;
  ++job.puts;
  const SegmentUpload& upload = job.builder.upload();
  std::string key = PartKey(PlaceOf(upload.group), upload.id, job.builder.part());
  scope_.Start(Put(std::move(key), job.builder.TakePart()), [this,
                                                             number](const absl::Status& status) {
    CountParts(-1);
    if (Job* same = Find(number); same != nullptr && !status.ok()) {
      End(number, status);
    } else if (same != nullptr && --same->puts == 0 && same->builder.complete() && !same->filling) {
      PutIndex(number);
    }
    Advance();
  });
}

void SegmentUploader::PutIndex(uint64_t number) {
  const SegmentBuilder& builder = Find(number)->builder;
  ArchiveRow row;
  std::string bytes = EncodeSegmentIndex(builder.upload().id, builder.index(), &row);
  if (bytes.size() > kMaxArchiveIndexBytes)
    return End(number,
               MakeError(Reason::OVERLOADED, "the segment has ", builder.index().aborted.size(),
                         " aborted ranges, which are too many for its index"));
  scope_.Start(Put(RowKey(PlaceOf(builder.upload().group), row), std::move(bytes)),
               [this, number, row](const absl::Status& status) {
                 if (Find(number) == nullptr) return;
                 if (status.ok())
                   return CheckStore(number, [this, number, row] { End(number, row); });
                 End(number, status);
                 Advance();
               });
}

AsyncStatus SegmentUploader::Put(std::string key, std::string bytes) {
  const size_t size = bytes.size();
  const absl::Status status =
      co_await store_.Put(std::move(key), SharedBytes::Take(std::move(bytes)));
  if (status.ok()) parts_.metrics.uploaded_bytes.Add(size);
  co_return status;
}

void SegmentUploader::End(uint64_t number, absl::StatusOr<ArchiveRow> outcome) {
  auto node = jobs_.extract(number);
  Job& job = node.mapped();
  if (job.filling) CountParts(-1);
  job.reply(std::move(outcome));
}

void SegmentUploader::CountParts(int change) {
  parts_held_ += change;
  parts_.metrics.buffered_bytes.store(static_cast<size_t>(parts_held_) * parts_.part_bytes);
}

}  // namespace varve::server
