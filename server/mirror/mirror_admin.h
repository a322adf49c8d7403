// MirrorAdmin: carries out the methods of varve.v1.MirrorService.
#ifndef VARVE_SERVER_MIRROR_MIRROR_ADMIN_H_
#define VARVE_SERVER_MIRROR_MIRROR_ADMIN_H_

#include <functional>
#include <string>

#include "server/mirror/supervisor.h"
#include "server/mirror/verification.h"
#include "server/service/admission.h"

namespace varve::server::mirror {

inline constexpr size_t kMaxMirrorRequestBytes = 64 * limits::kKiB;

// Changes and comparisons run on the controller, a verification on the partition's leader, and the
// rest on the broker that was asked. Every change can be repeated after a crash. Confined to the
// runtime's executor.
class MirrorAdmin {
 public:
  // Fails unless this broker is the controller. The pointer is valid until the next co_await.
  using FindSupervisor = std::function<absl::StatusOr<Supervisor*>(const std::string& mirror)>;
  MirrorAdmin(LocalCluster& local, const SourceParts& source, FindSupervisor find_supervisor);

  // Thread-safe. The result is empty for a request that is too large or does not parse.
  static AdminRequest Admitted(Rpc rpc, const std::string& bytes);
  // Takes an admitted request to the broker that can answer it, and returns the serialized reply.
  AsyncOr<std::string> Route(Rpc rpc, std::string request);
  // On that broker.
  AsyncOr<std::string> Run(Rpc rpc, std::string request);
  // On the controller: stores what a partition's copy has found.
  Async<absl::Status> StoreFault(const stored::MirrorCall& call);

 private:
  // Calls `use` with the member function that carries out the method.
  template <class Use>
  static auto WithMethod(Rpc rpc, Use use);
  template <class Request, class Answer>
  AsyncOr<std::string> Invoke(AsyncOr<Answer> (MirrorAdmin::*method)(const Request&),
                              std::string bytes);

  AsyncOr<pb::CheckMirrorReply> Check(const pb::CheckMirrorRequest& request);
  AsyncOr<pb::CheckMirrorReply> Create(const pb::CreateMirrorRequest& request);
  AsyncOr<pb::ChangeMirrorReply> Alter(const pb::AlterMirrorRequest& request);
  AsyncOr<pb::ListMirrorsReply> List(const pb::ListMirrorsRequest& request);
  AsyncOr<pb::Mirror> Describe(const pb::DescribeMirrorRequest& request);
  AsyncOr<pb::VerifyMirrorReply> Verify(const pb::VerifyMirrorRequest& request);
  AsyncOr<pb::ChangeMirrorReply> Pause(const pb::PauseMirrorRequest& request);
  AsyncOr<pb::ChangeMirrorReply> Resume(const pb::ResumeMirrorRequest& request);
  AsyncOr<pb::PromoteMirrorReply> Promote(const pb::PromoteMirrorRequest& request);
  AsyncOr<pb::ChangeMirrorReply> Delete(const pb::DeleteMirrorRequest& request);
  Async<absl::Status> SetPaused(const std::string& name, bool paused);
  // On the controller: the list of a comparison that begins now.
  AsyncOr<ProblemList> CompareNow(std::string name, Nanos patience);
  // Makes the topics writable as they are, and takes them from the mirror.
  Async<absl::Status> Detach(std::string name, std::vector<TopicRef> topics);

  LocalCluster& local_;
  const SourceParts& source_;
  const FindSupervisor find_supervisor_;
  std::list<Verification> verifications_;
};

// Refuses to let `topic`, which is not promoted, leave its mirror, and names the ways to promote
// it.
absl::Status NotPromoted(const TopicEntry& topic, std::string_view why = "");
// A topic that leaves without a promotion gets no offset gap, so the comparison in `list` must show
// that it lacks nothing.
absl::Status CheckUnpromotedAreComplete(const std::vector<TopicRef>& leaving,
                                        const ProblemList& list);

// Adds up the lag and the copied records of the mirror's partitions.
void AddUpPartitions(pb::Mirror* mirror);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_MIRROR_ADMIN_H_
