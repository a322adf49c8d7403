#include "server/listeners/kafka/client_redirect.h"

#include "common/base/error.h"

namespace varve::server::kafka {

void ClientRedirect::NoteMetadata(Call& call, const Endpoints& endpoints,
                                  const wire::MetadataResponse& response) {
  bool doubtful = endpoints.cut_off();
  if (response.topics.empty() && !doubtful) return;
  if (!response.topics.empty()) named_a_leader_ = false;
  for (const auto& topic : response.topics) {
    for (const auto& partition : topic.partitions) {
      if (partition.leader_id >= 0) {
        named_a_leader_ = true;
      } else {
        doubtful = doubtful || endpoints.MayMissLeaderAmong(partition.replica_nodes);
      }
    }
  }
  Note(call, endpoints, doubtful, &metadata_);
}

void ClientRedirect::NoteCoordinator(Call& call, const Endpoints& endpoints, bool found) {
  Note(call, endpoints, !found && !endpoints.silent().empty(), &coordinator_);
}

void ClientRedirect::Note(Call& call, const Endpoints& endpoints, bool doubtful,
                          std::optional<Streak>* streak) const {
  if (!doubtful) return streak->reset();
  const MonoTime now = call.clock().Now();
  // A client that has not asked for this long found its answer elsewhere.
  constexpr Nanos kLongestPause = 2 * kLongPatience;
  if (!*streak || now - (*streak)->last > kLongestPause) *streak = Streak{now, now};
  (*streak)->last = now;
  const Nanos patience = endpoints.cut_off() && !named_a_leader_ ? kShortPatience : kLongPatience;
  if (now - (*streak)->first < patience) return;
  call.CloseAfterResponse(
      MakeError(Reason::LEADER_UNKNOWN,
                "this broker has lost contact with other brokers and may not know the current "
                "leaders, so the client should ask another one"));
}

}  // namespace varve::server::kafka
