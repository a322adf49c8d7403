// The error for a request that names the id of an earlier topic of the same name.
#ifndef VARVE_SERVER_CLUSTER_REPLACED_TOPIC_H_
#define VARVE_SERVER_CLUSTER_REPLACED_TOPIC_H_

#include <string_view>

#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve::server {

inline absl::Status ReplacedTopicError(std::string_view name) {
  absl::Status error = MakeError(Reason::UNKNOWN_TOPIC, "topic \"", name,
                                 "\" has another id, so it was deleted and created again");
  SetErrorDetail("advice", "Check that you mean the new topic, and then start again.", &error);
  return error;
}

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_REPLACED_TOPIC_H_
