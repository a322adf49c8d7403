// MirrorScope: one mirror's definition and its two sides, for the code that compares them.
#ifndef VARVE_SERVER_MIRROR_MIRROR_SCOPE_H_
#define VARVE_SERVER_MIRROR_MIRROR_SCOPE_H_

#include <memory>
#include <string>
#include <vector>

#include "server/mirror/local_cluster.h"
#include "server/mirror/source_client.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace varve::server::mirror {

using Problems = std::vector<Problem>;

// An RE2 expression that must match a whole name.
class NamePattern {
 public:
  // Bounds, in the order of bytes, of some of the names that match.
  struct Range {
    std::string least;
    std::string most = "\xff";
    [[nodiscard]] bool is_one_name() const { return least == most; }
    [[nodiscard]] std::string CommonPrefix() const;
  };

  // INVALID_REQUEST names `what`. An empty text matches every name or none, as `if_empty` says.
  static absl::StatusOr<NamePattern> Compile(std::string_view what, const std::string& text,
                                             bool if_empty);
  [[nodiscard]] bool Matches(const std::string& name) const;
  // Keeps the ranges.
  [[nodiscard]] NamePattern Without(const NamePattern& excluded) const;
  // Every name that matches lies in one of them. There is at least one.
  [[nodiscard]] const std::vector<Range>& ranges() const { return ranges_; }
  [[nodiscard]] bool MayMatchWithPrefix(const std::string& prefix) const;

 private:
  std::shared_ptr<const re2::RE2> expression_;
  std::shared_ptr<const NamePattern> excluded_;
  std::vector<Range> ranges_ = {Range()};
  bool if_empty_ = false;
};

// The topics that a promotion selects.
absl::StatusOr<NamePattern> PromotedBy(const pb::PromoteMirrorRequest& request);
inline bool PromotesAll(const pb::PromoteMirrorRequest& request) {
  return request.topics().empty() && request.exclude_topics().empty();
}
inline bool SelectSame(const pb::PromoteMirrorRequest& a, const pb::PromoteMirrorRequest& b) {
  return a.topics() == b.topics() && a.exclude_topics() == b.exclude_topics();
}

// A name that nobody uses, so that only a right on all names with this prefix covers it.
std::string ProbeName(const std::string& prefix);

struct MirrorScope {
  // INVALID_REQUEST for a spec that no mirror can have. The name is not checked.
  static absl::StatusOr<std::unique_ptr<MirrorScope>> Make(LocalCluster& local,
                                                           const SourceParts& source,
                                                           const pb::MirrorSpec& spec);

  [[nodiscard]] bool Selects(const std::string& topic) const {
    return topics.Matches(topic) && !excluded.Matches(topic);
  }
  [[nodiscard]] bool Owns(const TopicEntry& topic) const {
    return topic.mirror != nullptr && topic.mirror->mirror() == spec.name();
  }

  LocalCluster& local;
  const pb::MirrorSpec spec;
  const NamePattern topics;
  const NamePattern excluded;
  const NamePattern groups;
  SourceClient source;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_MIRROR_SCOPE_H_
