#include "server/api/peer_service.h"

#include <tuple>

namespace varve::server {

void DispatchPeerCall(PeerService& service, PeerRequest request, Reply<PeerAnswer> reply) {
  // In the order of PeerRequest.
  static constexpr std::tuple kMethods{&PeerService::Hello,           &PeerService::Join,
                                       &PeerService::Report,          &PeerService::Transfer,
                                       &PeerService::TakeProducerIds, &PeerService::LookUp,
                                       &PeerService::Enlist,          &PeerService::Mark,
                                       &PeerService::CheckLoss,       &PeerService::Forward,
                                       &PeerService::RunClientCall};
  const auto call = [&]<class Request>(Request& typed) {
    (service.*std::get<PeerMethodOf<Request>()>(kMethods))(
        std::move(typed),
        [done = std::move(reply)](absl::StatusOr<PeerAnswerTo<Request>> answer) mutable {
          if (!answer.ok()) return done(answer.status());
          done(PeerAnswer(std::in_place_type<PeerAnswerTo<Request>>, *std::move(answer)));
        });
  };
  std::visit(call, request);
}

}  // namespace varve::server
