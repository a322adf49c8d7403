// The errors within a reply that has a result for each item of its request.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_FAILED_ITEMS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_FAILED_ITEMS_H_

#include <google/protobuf/message.h>

#include "absl/status/status.h"

namespace varve::server {

struct FailedItems {
  // OK if no item has failed. Otherwise it is the error that a caller must not overlook: the first
  // that may have taken effect, or else the first that a retry may cure, or else the first.
  absl::Status error;
  bool some_succeeded = false;
};

// Whether replies of this type can hold the errors of items.
bool HasItemErrors(const google::protobuf::Descriptor& reply_type);
FailedItems FindFailedItems(const google::protobuf::Message& reply);

// Turns the error of a part of a write into that of the whole, whose other parts have succeeded.
// Its outcome is UNKNOWN, because a caller that repeats the whole would write those parts twice.
absl::Status PartlyWritten(const absl::Status& error);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_FAILED_ITEMS_H_
