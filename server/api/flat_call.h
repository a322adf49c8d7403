// The flat form of a ControllerCall, which is all that a controller of release 0.7.0 reads. Brokers
// send it below feature level 13. Once a broker requires that level of its peers, delete these two
// files, ControllerRequest::flat, and the fields of ForwardRequest that peer.proto marks as flat.
#ifndef VARVE_SERVER_API_FLAT_CALL_H_
#define VARVE_SERVER_API_FLAT_CALL_H_

#include "absl/status/statusor.h"
#include "server/api/controller_call.h"
#include "varve/internal/v1/peer.pb.h"

namespace varve::server {

// Returns UNSUPPORTED_FEATURE, with the field's name, if the flat form would lose a part of `call`.
absl::Status CheckFitsFlatForm(const ControllerCall& call);
// The call must have passed CheckFitsFlatForm.
internal::v1::ForwardRequest WriteFlatForm(const ControllerCall& call);
// INVALID_REQUEST, or UNSUPPORTED_FEATURE for an unknown operation.
absl::StatusOr<ControllerCall> ReadFlatForm(const internal::v1::ForwardRequest& flat);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_FLAT_CALL_H_
