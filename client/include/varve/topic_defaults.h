// TopicDefaultsAdmin: the settings that topics inherit from the cluster.
#ifndef VARVE_TOPIC_DEFAULTS_H_
#define VARVE_TOPIC_DEFAULTS_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "varve/admin.h"
#include "varve/api.h"
#include "varve/client.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

// A topic that would keep fewer records under new defaults.
struct ShortenedTopic {
  std::string topic;
  std::string effect;  // for people: what would be deleted
};

struct TopicDefaultsPreview {
  std::vector<TopicSetting> settings;     // with the change applied
  std::vector<ShortenedTopic> shortened;  // the first 1,000 that the caller may describe
  uint64_t shortened_total = 0;
};

// The settings come in order of name, and `is_default` marks those that have the built-in value.
// Thread-safe. Each call blocks for at most ClientOptions::request_timeout, and fails with
// INVALID_REQUEST in a callback of its Client.
class VARVE_API TopicDefaultsAdmin {
 public:
  explicit TopicDefaultsAdmin(const Client& client);

  Result<std::vector<TopicSetting>> Get();
  // Takes effect at once in every topic that does not set the value itself, and so may delete
  // records. INVALID_CONFIG.
  Result<std::vector<TopicSetting>> Alter(const std::vector<TopicSetting>& set,
                                          const std::vector<std::string>& unset = {});
  // Validates the same change and says what it would delete. Changes nothing.
  Result<TopicDefaultsPreview> Preview(const std::vector<TopicSetting>& set,
                                       const std::vector<std::string>& unset = {});

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_TOPIC_DEFAULTS_H_
