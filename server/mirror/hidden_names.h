// Finds out whether the source shows the mirror's user everything that the mirror selects.
#ifndef VARVE_SERVER_MIRROR_HIDDEN_NAMES_H_
#define VARVE_SERVER_MIRROR_HIDDEN_NAMES_H_

#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

struct HiddenNames {
  Problems problems;     // warnings of the code kSourceHides; none: nothing selected is hidden
  bool answered = true;  // false: a request failed, so the next look may find no problem
};

// A source leaves topics and groups out of its listings unless the user may describe them.
Async<HiddenNames> FindHiddenNames(MirrorScope& scope);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_HIDDEN_NAMES_H_
