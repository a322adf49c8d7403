#include "server/object_storage/backup/audit/point_verifier.h"

#include <utility>

#include "common/base/error.h"

namespace varve::server {

PointVerifier::PointVerifier(ObjectStore& store, Executor& home, Manifest point)
    : store_(store),
      point_(std::move(point)),
      jobs_(home, PartitionNames(point_)),
      needs_(NameOf(point_).generation),
      audit_(store, home, needs_, {.points = {NameOf(point_)}}) {}

void PointVerifier::Run(Reply<std::vector<std::string>> reply) {
  for (const stored::LogImage& image : point_.logs())
    jobs_.AddRead(store_, needs_.generation(), image, nullptr);
  jobs_.Run([this, reply = std::move(reply)](const absl::Status& status) mutable {
    if (!status.ok()) return reply(status);
    needs_.NotePoint(point_);
    audit_.Run(
        [this, done = std::move(reply)](const absl::StatusOr<RemoteAudit::Outcome>& audit) mutable {
          done(LossesAfter(audit));
        });
  });
}

absl::StatusOr<std::vector<std::string>> PointVerifier::LossesAfter(
    const absl::StatusOr<RemoteAudit::Outcome>& audit) const {
  VARVE_RETURN_IF_ERROR(audit.status());
  VARVE_RETURN_IF_ERROR(audit->stopped);
  std::string lost = audit->unreadable.empty() ? "" : *audit->unreadable.begin();
  for (const auto& [id, upload] : needs_.uploads())
    if (!upload.fault.empty()) lost = upload.fault;
  if (!lost.empty())
    return MakeError(Reason::DATA_LOSS, "object ", lost, " was lost during the verification");
  PointLosses losses;
  AddLossesOf(point_, &losses);
  needs_.AddLosses(&losses);
  return DescribeLosses(losses);
}

}  // namespace varve::server
