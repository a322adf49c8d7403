// Defects of the Raft shell that tests plant (common/base/planted_defect.h).
#ifndef VARVE_RAFT_SHELL_SHELL_DEFECT_H_
#define VARVE_RAFT_SHELL_SHELL_DEFECT_H_

#include <cstdint>

#include "common/base/planted_defect.h"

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

inline ShellDefect& planted_shell_defect = DefectSwitch<ShellDefect>::planted;

}  // namespace varve::raft

#endif  // VARVE_RAFT_SHELL_SHELL_DEFECT_H_
