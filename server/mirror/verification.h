// Compares the records of a copy with those of its source.
#ifndef VARVE_SERVER_MIRROR_VERIFICATION_H_
#define VARVE_SERVER_MIRROR_VERIFICATION_H_

#include <list>
#include <optional>

#include "server/mirror/key_comparison.h"
#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

// The comparison of a compacted partition, which lasts for several calls.
struct Verification {
  GroupId group;
  Offset to;
  MonoTime used;
  Offset at = {};
  std::optional<Offset> source_end = {};  // once this pass has reached `to`
  bool first_pass = true;
  pb::VerifyMirrorReply totals = {};
  KeyComparison keys = KeyComparison();
};

// Compares the committed records of a partition that this broker leads, for a few seconds. A
// compacted one is compared from its start, and continues from its entry in `unfinished`. If it is
// equal, the doubts about it are dismissed.
AsyncOr<pb::VerifyMirrorReply> VerifyPartition(MirrorScope& scope, TopicRef topic,
                                               const pb::VerifyMirrorRequest& request,
                                               std::list<Verification>* unfinished);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_VERIFICATION_H_
