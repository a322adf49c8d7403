// The named problems of a mirror. docs/guides/mirroring.md explains each.
#ifndef VARVE_SERVER_MIRROR_PROBLEM_H_
#define VARVE_SERVER_MIRROR_PROBLEM_H_

#include <string>
#include <string_view>
#include <utility>

namespace varve::server::mirror {

inline constexpr std::string_view kSourceUnavailable = "source_unavailable";
inline constexpr std::string_view kSourceRecreated = "source_recreated";
inline constexpr std::string_view kSourceDeleted = "source_deleted";
inline constexpr std::string_view kSourceTruncated = "source_truncated";
inline constexpr std::string_view kSourceInvalid = "source_invalid";
inline constexpr std::string_view kSourceWritten = "source_written";
inline constexpr std::string_view kRecordsMissed = "records_missed";
inline constexpr std::string_view kTombstonesMissed = "tombstones_missed";
inline constexpr std::string_view kSourceUnconfirmed = "source_unconfirmed";
inline constexpr std::string_view kSourceHides = "source_hides";
inline constexpr std::string_view kTransactionOpen = "transaction_open";
inline constexpr std::string_view kNotChecked = "not_checked";
inline constexpr std::string_view kNotCopiedYet = "not_copied_yet";
inline constexpr std::string_view kNotCopied = "not_copied";
inline constexpr std::string_view kCopyFailed = "copy_failed";
inline constexpr std::string_view kTopicRefused = "topic_refused";
inline constexpr std::string_view kAclRefused = "acl_refused";
inline constexpr std::string_view kOffsetsNotCopied = "offsets_not_copied";
inline constexpr std::string_view kShareGroupDiffers = "share_group_differs";
inline constexpr std::string_view kAclMissing = "acl_missing";
inline constexpr std::string_view kUserMissing = "user_missing";
inline constexpr std::string_view kNoTopics = "no_topics";

inline constexpr int kMaxTopicFaults = 1'000;

// A doubt about the keys of a compacted partition lets the copy continue, but holds up a promotion
// until a verification or the operator dismisses it.
inline bool IsDoubt(std::string_view code) {
  return code == kTombstonesMissed || code == kSourceUnconfirmed;
}

// Whether this cluster lacks something of the source, or may lack it. Other problems are advice.
inline bool IsDifference(std::string_view code, bool blocking) {
  return blocking || IsDoubt(code) || code == kOffsetsNotCopied || code == kSourceHides ||
         code == kSourceWritten || code == kTransactionOpen || code == kNotCopiedYet ||
         code == kNotChecked;
}

struct Problem {
  std::string_view code;  // one of the above
  std::string message;
  std::string topic = {};
  bool blocking = true;
};

// A problem that stops nothing.
inline Problem Warning(std::string_view code, std::string message, std::string topic = {}) {
  return {code, std::move(message), std::move(topic), false};
}

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_PROBLEM_H_
