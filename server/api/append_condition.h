// The condition of an append (docs/internals/idempotence.md#conditional-appends).
#ifndef VARVE_SERVER_API_APPEND_CONDITION_H_
#define VARVE_SERVER_API_APPEND_CONDITION_H_

#include <optional>

#include "common/base/types.h"

namespace varve::server {

// The end of the partition as the writer has last seen it.
struct AppendCondition {
  Offset offset;
  Term leader_epoch = {};  // 0: not known
  std::optional<TopicId> topic = {};
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_APPEND_CONDITION_H_
