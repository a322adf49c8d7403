#include "server/object_storage/archive/broker_archive.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/object_storage/archive/archive_reader.h"
#include "server/object_storage/archive/segment_uploader.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kArchivePollInterval = 250 * kMillisecond;
constexpr Nanos kArchiveReportInterval = 10 * kSecond;
// The disk is low when less than this is free, and less than a quarter of it.
constexpr uint64_t kLowDiskBytes = uint64_t{1} << 30;

// Later restore points must not rely on an object that a consumer cannot read.
template <class T>
Reply<T> Watched(ArchiveAuditor& auditor, Reply<T> reply) {
  return [&auditor, reply = std::move(reply)](absl::StatusOr<T> result) mutable {
    if (ReasonOf(result.status()) != Reason::DATA_LOSS) return reply(std::move(result));
    absl::Status why = result.status();
    auditor.Suspect(why);
    SetErrorDetail(
        "advice",
        "If 'varve doctor' names an object, put it back into the object store. Otherwise "
        "continue after the lost offsets. See docs/operations/tiered-storage.md.",
        &why);
    reply(why);
  };
}

}  // namespace

struct BrokerArchive::Engine {
  explicit Engine(BrokerArchive& owner)
      : reader(owner.parts_),
        uploader(owner.parts_),
        auditor(owner.parts_, [&owner](const SegmentFault& fault) { owner.OnFault(fault); }),
        timer(owner.parts_.home, owner.parts_.clock) {}

  ArchiveReader reader;
  SegmentUploader uploader;
  ArchiveAuditor auditor;
  ShardTimer timer;
};

BrokerArchive::BrokerArchive(const ArchiveParts& parts, DiskSpace space)
    : parts_(parts),
      space_(std::move(space)),
      owned_(std::make_shared<Engine>(*this)),
      engine_(owned_) {}

BrokerArchive::~BrokerArchive() = default;

template <class Work>
void BrokerArchive::Post(Work work) {
  parts_.home.Post([weak = engine_, work = std::move(work)]() mutable {
    if (const auto engine = weak.lock()) work(*engine);
  });
}

template <class T>
Reply<T> BrokerArchive::OnShard(GroupId group, Reply<T> reply, Counter& failures) {
  return [this, group, &shard = parts_.host.ShardOf(group), &failures,
          reply = std::move(reply)](absl::StatusOr<T> result) mutable {
    if (!result.ok() && ReasonOf(result.status()) != Reason::CANCELLED)
      NoteFailure(group, result.status(), failures);
    PostReply(shard, std::move(reply), std::move(result));
  };
}

void BrokerArchive::NoteFailure(GroupId group, const absl::Status& why, Counter& failures) {
  failures.Add();
  if (!parts_.report || parts_.clock.Now() < next_report_) return;
  next_report_ = parts_.clock.Now() + kArchiveReportInterval;
  parts_.report(group, why);
}

void BrokerArchive::Start() {
  Post([this](Engine& engine) { Poll(engine); });
}

void BrokerArchive::Stop(Task done) {
  parts_.home.Post([this, done = std::move(done)]() mutable {
    owned_.reset();
    done();
  });
}

void BrokerArchive::Poll(Engine& engine) {
  engine.timer.Arm(kArchivePollInterval, [this, &engine] { Poll(engine); });
  engine.reader.ExpireStreams();
  engine.uploader.DropAbandoned();
  const absl::StatusOr<SpaceInfo> space = space_();
  const bool low =
      space.ok() && space->free_bytes < std::min(space->total_bytes / 4, kLowDiskBytes);
  disk_low_.store(low);
  if (low) parts_.host.ForEach([](Partition& partition) { partition.ReviewArchive(); });
}

void BrokerArchive::Read(ArchivedRange range, size_t max_bytes, Reply<ArchivedEntries> reply) {
  reply = OnShard(range.group, std::move(reply), parts_.metrics.reads_failed);
  Post([range = std::move(range), max_bytes, reply = std::move(reply)](Engine& engine) mutable {
    engine.reader.Read(range, max_bytes, Watched(engine.auditor, std::move(reply)));
  });
}

void BrokerArchive::Prefetch(ArchivedRange range) {
  Post([range = std::move(range)](Engine& engine) { engine.reader.Prefetch(range); });
}

void BrokerArchive::Find(ArchivedRange range, ArchiveQuery query,
                         Reply<std::optional<OffsetMatch>> reply) {
  reply = OnShard(range.group, std::move(reply), parts_.metrics.reads_failed);
  Post([range = std::move(range), query, reply = std::move(reply)](Engine& engine) mutable {
    engine.reader.Find(std::move(range), query, Watched(engine.auditor, std::move(reply)));
  });
}

void BrokerArchive::ReadPage(GroupId group, ArchiveRow page, Reply<std::vector<ArchiveRow>> reply) {
  Post([group, page, reply = OnShard(group, std::move(reply), parts_.metrics.reads_failed)](
           Engine& engine) mutable { engine.reader.ReadPage(group, page, std::move(reply)); });
}

void BrokerArchive::Upload(SegmentUpload upload, Reply<ArchiveRow> reply) {
  reply = OnShard(upload.group, std::move(reply), parts_.metrics.uploads_failed);
  Post([upload = std::move(upload), reply = std::move(reply)](Engine& engine) mutable {
    engine.uploader.Upload(std::move(upload), std::move(reply));
  });
}

void BrokerArchive::Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) {
  Reply<std::optional<SegmentFault>> note =
      [this, done = OnShard(range.group, std::move(reply), parts_.metrics.uploads_failed)](
          const absl::StatusOr<std::optional<SegmentFault>>& found) mutable {
        if (const std::optional<SegmentFault> fault = found.value_or(std::nullopt))
          NoteFailure(fault->group, MakeErrorText(Reason::DATA_LOSS, fault->cause),
                      parts_.metrics.uploads_failed);
        done(found);
      };
  Post([range = std::move(range), note = std::move(note)](Engine& engine) mutable {
    engine.auditor.Check(std::move(range), std::move(note));
  });
}

void BrokerArchive::Audit(std::vector<ArchivedRange> ranges, std::set<std::string> unreadable,
                          Reply<ArchiveFindings> reply) {
  Post([ranges = std::move(ranges), unreadable = std::move(unreadable),
        reply = std::move(reply)](Engine& engine) mutable {
    engine.auditor.Audit(std::move(ranges), std::move(unreadable), std::move(reply));
  });
}

void BrokerArchive::OnFault(const SegmentFault& fault) {
  if (!fault.local) return;
  NoteFailure(fault.group, MakeErrorText(Reason::DATA_LOSS, fault.cause),
              parts_.metrics.uploads_failed);
  {
    const std::lock_guard lock(mutex_);
    faults_.insert_or_assign(fault.group, fault);
  }
  parts_.host.With(fault.group, [](Partition* partition) {
    if (partition != nullptr) partition->ReviewArchive();
  });
}

std::optional<SegmentFault> BrokerArchive::TakeFault(GroupId group) {
  const std::lock_guard lock(mutex_);
  auto node = faults_.extract(group);
  return node.empty() ? std::nullopt : std::optional(std::move(node.mapped()));
}

void BrokerArchive::WritePage(GroupId group, ArchiveId id, std::vector<ArchiveRow> rows,
                              Reply<ArchiveRow> reply) {
  reply = OnShard(group, std::move(reply), parts_.metrics.uploads_failed);
  Post([group, id, rows = std::move(rows), reply = std::move(reply)](Engine& engine) mutable {
    engine.uploader.WritePage(group, id, rows, std::move(reply));
  });
}

}  // namespace varve::server
