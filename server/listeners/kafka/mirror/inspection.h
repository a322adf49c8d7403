// The calls that compare a source with this cluster and change nothing: check and verify.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_INSPECTION_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_INSPECTION_H_

#include "server/listeners/kafka/mirror/mirror_scope.h"

namespace varve::server::mirror {

// Lists what the mirror would copy, and its obstacles. It fails only if the source does not answer.
AsyncOr<pb::CheckMirrorReply> CheckSource(MirrorScope& scope);

// Compares the committed records of a partition that this broker leads, for a few seconds.
AsyncOr<pb::VerifyMirrorReply> VerifyPartition(MirrorScope& scope, TopicRef topic,
                                               const pb::VerifyMirrorRequest& request);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_INSPECTION_H_
