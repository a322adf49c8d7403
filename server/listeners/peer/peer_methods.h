// The gRPC method and the messages of each PeerRequest, for callers, the peer port and relays.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_METHODS_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_METHODS_H_

#include <array>
#include <string_view>
#include <tuple>

#include "server/listeners/peer/peer_codec.h"
#include "varve/internal/v1/console.pb.h"

namespace varve::server {

// All three are in the order of PeerRequest.
inline constexpr std::array<std::string_view, std::variant_size_v<PeerRequest>> kPeerMethodNames{
    "varve.internal.v1.PeerService/Hello",           "varve.internal.v1.PeerService/Join",
    "varve.internal.v1.PeerService/Report",          "varve.internal.v1.PeerService/Transfer",
    "varve.internal.v1.PeerService/TakeProducerIds", "varve.internal.v1.PeerService/LookUp",
    "varve.internal.v1.PeerService/Enlist",          "varve.internal.v1.PeerService/Mark",
    "varve.internal.v1.PeerService/CheckLoss",       "varve.internal.v1.PeerService/Forward",
    "varve.internal.v1.ConsoleService/Forward"};
using PeerRequestProtos =
    std::tuple<internal::v1::HelloRequest, internal::v1::JoinRequest, internal::v1::ReportRequest,
               internal::v1::TransferRequest, internal::v1::ProducerIdsRequest,
               internal::v1::LookUpRequest, internal::v1::EnlistRequest, internal::v1::MarkRequest,
               internal::v1::CheckLossRequest, internal::v1::ForwardRequest,
               internal::v1::ConsoleRequest>;
using PeerAnswerProtos =
    std::tuple<internal::v1::HelloReply, internal::v1::JoinReply, internal::v1::ReportReply,
               internal::v1::TransferReply, internal::v1::ProducerIdsReply,
               internal::v1::LookUpReply, internal::v1::EnlistReply, internal::v1::MarkReply,
               internal::v1::CheckLossReply, internal::v1::ForwardReply,
               internal::v1::ConsoleReply>;
// The method of a ClientCall from the console.
inline constexpr std::string_view kConsoleMethodName = "varve.internal.v1.ConsoleService/Call";

template <class Request>
using RequestProtoOf = std::tuple_element_t<PeerMethodOf<Request>(), PeerRequestProtos>;
template <class Request>
using AnswerProtoOf = std::tuple_element_t<PeerMethodOf<Request>(), PeerAnswerProtos>;

// These take their input by value, because it may have many megabytes. A decoded call has no
// cancellation and no sender.
void ToProto(ClientCall in, internal::v1::ConsoleRequest* out);
void ToProto(ClientCallReply in, internal::v1::ConsoleReply* out);
absl::StatusOr<ClientCall> FromProto(internal::v1::ConsoleRequest in);
absl::StatusOr<ClientCallReply> FromProto(internal::v1::ConsoleReply in);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_METHODS_H_
