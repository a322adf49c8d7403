// The switch for defects that a test plants to show that it would find them.
//
// Each module lists its defects in an enum that begins with kNone, and asks Planted() at the site
// of each. Only a build with VARVE_PLANTED_DEFECTS can misbehave; in any other build Planted() is
// false at compile time. One defect per enum is active at a time, in single-threaded tests only.
// Avoid Planted() in headers: the tests must compile every file again that includes this one.
#ifndef VARVE_COMMON_BASE_PLANTED_DEFECT_H_
#define VARVE_COMMON_BASE_PLANTED_DEFECT_H_

#include <array>
#include <cstdint>

#include "planted_defects_switch.h"

namespace varve {

template <class Enum>
struct DefectSwitch {
  static_assert(sizeof(Enum) == 1);
  static inline Enum planted = Enum::kNone;
  // While `counting` is set, `sites` counts how often each defect's site was reached.
  static inline bool counting = false;
  static inline std::array<uint64_t, 256> sites{};
};

#if VARVE_PLANTED_DEFECTS
template <class Enum>
bool Planted(Enum defect) {
  using Switch = DefectSwitch<Enum>;
  if (Switch::counting) ++Switch::sites[static_cast<uint8_t>(defect)];
  return Switch::planted == defect;
}
#else
template <class Enum>
constexpr bool Planted(Enum /*defect*/) {
  return false;
}
#endif

}  // namespace varve

#endif  // VARVE_COMMON_BASE_PLANTED_DEFECT_H_
