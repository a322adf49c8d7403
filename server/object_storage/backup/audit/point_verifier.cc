#include "server/object_storage/backup/audit/point_verifier.h"

#include <utility>

namespace varve::server {

struct PointVerifier::LogCheck {
  LogCheck(PointVerifier& owner, const DirectoryId& generation, const stored::LogImage& image)
      : reader(owner.store_, owner.home_, generation, image),
        archive(owner.store_, owner.home_, generation, {ArchiveCheck::Reads::kAll}) {}

  ImageReader reader;
  ArchiveCheck archive;
};

void PointVerifier::Run(Reply<std::vector<std::string>> reply) {
  AddLossesOf(point_, &losses_);
  for (const stored::LogImage& image : point_.logs()) {
    const GroupId group(image.cut().group_id());
    jobs_.Add(group, [this, group, &image](ObjectStore::Done done) -> std::shared_ptr<void> {
      auto log = std::make_shared<LogCheck>(*this, NameOf(point_).generation, image);
      log->reader.ReadAll(nullptr, [this, group, &check = *log,
                                    end = std::move(done)](const absl::Status& read) mutable {
        read.ok() ? CheckArchive(group, check, std::move(end)) : end(read);
      });
      return log;
    });
  }
  jobs_.Run([this, reply = std::move(reply)](const absl::Status& status) mutable {
    status.ok() ? reply(DescribeLosses(losses_)) : reply(status);
  });
}

void PointVerifier::CheckArchive(GroupId group, LogCheck& log, ObjectStore::Done done) {
  if (const std::optional<ArchiveList> list = log.reader.archived())
    log.archive.AddList(group, *list);
  log.archive.Run([this, &log, done = std::move(done)](const absl::Status& status) mutable {
    for (const SegmentLoss& lost : log.archive.losses())
      AddLoss({names_[lost.group], lost.from, lost.to}, {}, &losses_);
    done(status);
  });
}

}  // namespace varve::server
