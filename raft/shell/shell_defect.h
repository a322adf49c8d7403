// Defects of the Raft shell that tests plant (common/base/planted_defect.h).
#ifndef VARVE_RAFT_SHELL_SHELL_DEFECT_H_
#define VARVE_RAFT_SHELL_SHELL_DEFECT_H_

#include <cstdint>

#include "absl/status/status.h"
#include "common/base/planted_defect.h"
#include "common/env/executor.h"

namespace varve::raft {

enum class ShellDefect : uint8_t {
  kNone,
  kWriteCountsAtOnce,   // the core hears that it is durable when it is handed to the log
  kUnvouchedForgotten,  // who was vouched for is believed for ever
  kNeverWakes,          // a group that fell asleep, whatever becomes of its leader
  kDeafForEver,         // to a process that took the place of one that died
  kLaneTakesOnePacket,  // and counts as down from then on
  kRestartUnnoticed,    // what a former process vouched for counts on
};

// Posts the success of a write, and returns a callback that ignores its real result.
template <class Done>
auto WronglyCompleteAtOnce(Executor& shard, Done done) {
  shard.Post([done]() mutable { done(absl::OkStatus()); });
  return [](const absl::Status&) {};
}

inline ShellDefect& planted_shell_defect = DefectSwitch<ShellDefect>::planted;

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_SHELL_DEFECT_H_
