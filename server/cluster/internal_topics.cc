#include "server/cluster/internal_topics.h"

#include <algorithm>
#include <iterator>

#include "common/base/check.h"
#include "common/base/error.h"

namespace varve::server {

const InternalTopic& InternalTopicNamed(std::string_view name) {
  const auto* at = std::find_if(std::begin(kInternalTopics), std::end(kInternalTopics),
                                [&](const InternalTopic& topic) { return topic.name == name; });
  VARVE_CHECK(at != std::end(kInternalTopics), "no internal topic is called ", name);
  return *at;
}

absl::Status CheckNotInternal(std::string_view name) {
  if (!IsInternalTopic(name)) return absl::OkStatus();
  return MakeError(Reason::INVALID_TOPIC_NAME, "topic \"", name,
                   "\" is internal, and only brokers write to it");
}

}  // namespace varve::server
