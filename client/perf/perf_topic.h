// PerfTopic: the topic that a measurement writes to.
#ifndef VARVE_CLIENT_PERF_PERF_TOPIC_H_
#define VARVE_CLIENT_PERF_PERF_TOPIC_H_

#include <string>

#include "varve/admin.h"

namespace varve::cli {

// The topic given, or one of its own that goes when this does.
class PerfTopic {
 public:
  explicit PerfTopic(Admin& admin) : admin_(admin) {}
  PerfTopic(const PerfTopic&) = delete;
  PerfTopic& operator=(const PerfTopic&) = delete;
  ~PerfTopic();
  // `name` empty: makes one of `partitions`.
  Status Prepare(std::string name, uint32_t partitions);
  [[nodiscard]] const std::string& name() const { return name_; }

 private:
  Admin& admin_;
  std::string name_;
  bool created_ = false;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_PERF_PERF_TOPIC_H_
