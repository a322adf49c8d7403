#include "client/perf/perf_topic.h"

#include <unistd.h>

#include <ctime>
#include <utility>

#include "client/cli/core/terminal.h"

namespace varve::cli {

PerfTopic::~PerfTopic() {
  if (!created_) return;
  if (const Status status = admin_.DeleteTopic(name_); !status.ok())
    WriteErr("warning: the topic " + name_ + " could not be deleted: " + status.ToString() + "\n");
}

Status PerfTopic::Prepare(std::string name, uint32_t partitions) {
  name_ = std::move(name);
  if (!name_.empty()) return Status();
  name_ = "perf-" + std::to_string(time(nullptr)) + "-" + std::to_string(getpid());
  const auto created = admin_.CreateTopic({.name = name_, .partitions = partitions});
  created_ = created.ok();
  return created.status();
}

}  // namespace varve::cli
