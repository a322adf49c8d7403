#include "server/process/run_record.h"

#include <sstream>
#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

// The line has a fixed size and is overwritten in place, so that it needs no space on a full disk.
constexpr size_t kRunLineBytes = 128;
constexpr char kRunActive[] = "running";
constexpr char kRunStopped[] = "stopped";
constexpr char kRunFailed[] = "failed";
constexpr char kRunAbandoned[] = "abandoned";

constexpr EventKind kBrokerStarted{"broker_started", EventLevel::kInfo, "the broker started"};
constexpr EventKind kBrokerCrashed{"broker_crashed", EventLevel::kWarn,
                                   "the broker started after an unclean stop"};

bool IsUncleanEnd(std::string_view state) { return state == kRunActive || state == kRunFailed; }

const char* DescribeEnd(std::string_view state, std::string_view boot_id, const RunStart& start) {
  if (start.previous_epoch == 0) return "the data directory is new";
  if (state == kRunStopped) return "the previous process stopped cleanly";
  if (state == kRunAbandoned) return "the previous start failed or was cancelled";
  if (state == kRunFailed) return "the previous process exited with an error, which its log names";
  if (state != kRunActive) return "the previous process left no record of how it ended";
  if (!boot_id.empty() && !start.boot_id.empty() && boot_id != start.boot_id)
    return "the previous process did not stop cleanly, and the machine has rebooted or is another "
           "one";
  return "the previous process crashed or was killed, for example for lack of memory";
}

}  // namespace

absl::Status RunRecord::Begin(FileSystem& files, const RunStart& start, EventSink& events) {
  const std::lock_guard lock(mutex_);
  if (finished_) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(file_,
                         files.Open(JoinPath(start.directory, "LOCK"), OpenMode::kReadWrite));
  previous_ = Read();
  // An earlier release, which leaves the line as it is, may have run since.
  if (previous_.epoch != start.previous_epoch) previous_.state.clear();
  const bool unclean = IsUncleanEnd(previous_.state);
  current_ = {kRunActive, start.epoch, previous_.unclean_stops + (unclean ? 1 : 0), start.boot_id};
  events.Emit(Event(unclean ? kBrokerCrashed : kBrokerStarted,
                    DescribeEnd(previous_.state, previous_.boot_id, start))
                  .Broker(start.node)
                  .Detail("unclean_stops", current_.unclean_stops));
  VARVE_RETURN_IF_ERROR(Write(current_));
  return files.SyncDirectory(start.directory);
}

uint64_t RunRecord::unclean_stops() const {
  const std::lock_guard lock(mutex_);
  return current_.unclean_stops;
}

void RunRecord::End(bool clean) {
  const std::lock_guard lock(mutex_);
  current_.state = clean ? kRunStopped : kRunFailed;
  Finish(current_);
}

void RunRecord::AbandonStart() {
  const std::lock_guard lock(mutex_);
  Line line = previous_;
  line.epoch = current_.epoch;
  if (!IsUncleanEnd(line.state)) line.state = kRunAbandoned;
  Finish(line);
}

RunRecord::Line RunRecord::Read() const {
  std::string text(kRunLineBytes, ' ');
  if (file_->ReadAt(0, text.size(), text.data()).value_or(0) != text.size()) return {};
  std::istringstream words(text);
  Line line;
  if (!(words >> line.state >> line.epoch >> line.unclean_stops)) return {};
  words >> line.boot_id;
  return line;
}

absl::Status RunRecord::Write(const Line& line) {
  std::string text =
      StrCat(line.state, " ", line.epoch, " ", line.unclean_stops, " ", line.boot_id);
  text.resize(kRunLineBytes, ' ');
  text.back() = '\n';
  VARVE_RETURN_IF_ERROR(file_->WriteAt(0, text));
  return file_->SyncData();
}

void RunRecord::Finish(const Line& line) {
  if (std::exchange(finished_, true) || file_ == nullptr) return;
  // A full copy-on-write file system refuses the write, and the old line would report a crash.
  if (!Write(line).ok() && !IsUncleanEnd(line.state)) file_->Truncate(0).IgnoreError();
}

}  // namespace varve::server
