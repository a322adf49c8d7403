// What the mirror commands print.
#ifndef VARVE_CLIENT_CLI_MIRROR_MIRROR_OUTPUT_H_
#define VARVE_CLIENT_CLI_MIRROR_MIRROR_OUTPUT_H_

#include <string>
#include <string_view>

#include "client/cli/core/status_json.h"
#include "varve/v1/mirror.pb.h"

namespace varve::cli {

using MirrorProblems = google::protobuf::RepeatedPtrField<v1::MirrorProblem>;

// Every field under its name in the proto file, with numbers as numbers.
Json MirrorJson(const google::protobuf::Message& message);

std::string RenderMirrorCheck(const v1::CheckMirrorReply& check);
std::string RenderMirrorList(const v1::ListMirrorsReply& list);
std::string RenderMirror(const v1::Mirror& mirror, bool with_partitions);
bool HasMirrorProblem(const MirrorProblems& problems, std::string_view code);
// "orders/3: the message". `more` follows the topic or partition.
std::string MirrorProblemText(const v1::MirrorProblem& problem, std::string_view more = "");
// One line for each cause, with the first of the topics or partitions that it affects.
std::string RenderMirrorProblems(const MirrorProblems& problems);
// "42%", of the offsets that the source has.
std::string MirrorProgress(const v1::Mirror& mirror);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MIRROR_MIRROR_OUTPUT_H_
