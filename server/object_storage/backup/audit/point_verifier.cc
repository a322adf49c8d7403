#include "server/object_storage/backup/audit/point_verifier.h"

namespace varve::server {

AsyncOr<std::vector<std::string>> PointVerifier::Run() {
  AddLossesOf(point_, &losses_);
  for (const stored::LogImage& image : point_.logs())
    jobs_.Add(GroupId(image.cut().group_id()), [this, &image] { return CheckLog(image); });
  VARVE_CO_RETURN_IF_ERROR(co_await jobs_.Run());
  co_return DescribeLosses(losses_);
}

AsyncStatus PointVerifier::CheckLog(const stored::LogImage& image) {
  const DirectoryId generation = NameOf(point_).generation;
  ImageReader reader(store_, generation, image);
  VARVE_CO_RETURN_IF_ERROR(co_await reader.ReadAll(nullptr));
  ArchiveCheck archive(store_, generation, {ArchiveCheck::Reads::kAll});
  if (const std::optional<ArchiveList> list = reader.archived())
    archive.AddList(GroupId(image.cut().group_id()), *list);
  const absl::Status status = co_await archive.Run();
  for (const SegmentLoss& lost : archive.losses())
    AddLoss({names_[lost.group], lost.from, lost.to}, {}, &losses_);
  co_return status;
}

}  // namespace varve::server
