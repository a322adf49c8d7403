// PolicyPattern: the regular expression that selects the names to which a policy applies.
#ifndef VARVE_SERVER_QUEUES_CORE_POLICY_PATTERN_H_
#define VARVE_SERVER_QUEUES_CORE_POLICY_PATTERN_H_

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/pattern/pattern.h"
#include "server/queues/core/message.h"

namespace re2 {
class RE2;
}

namespace varve::server::queues {

// Matches the bytes of any part of a name. With QueuePolicy.rabbitmq_rules the syntax is PCRE2's.
//
// Policies from before feature level 9 keep the syntax of RE2, with lookaheads that only literal
// text separates from the leading ^. That syntax also applies where PCRE2 refuses a pattern that
// its predecessor in RabbitMQ accepts, such as [\w-.].
//
// It is compiled when a name first has its prefix, so it is not thread-safe.
class PolicyPattern {
 public:
  explicit PolicyPattern(const pb::QueuePolicy& policy);
  ~PolicyPattern();

  // INVALID_POLICY if the pattern does not compile. It then matches nothing.
  [[nodiscard]] absl::Status Check() const;
  [[nodiscard]] bool Matches(std::string_view name) const;
  // Matches accepts no name that does not begin with this, which rights rely on.
  [[nodiscard]] const std::string& prefix() const { return prefix_; }
  // Whether it accepts no name but the prefix itself.
  [[nodiscard]] bool is_exact() const { return exact_; }

 private:
  struct Condition {
    std::string expression;
    bool must_match;
    mutable std::unique_ptr<re2::RE2> compiled;
  };
  void Split(std::string_view pattern);
  static const re2::RE2& Compile(const Condition& condition);
  [[nodiscard]] absl::Status CheckRe2() const;
  [[nodiscard]] bool MatchesRe2(std::string_view name) const;
  [[nodiscard]] const absl::StatusOr<Pattern>& Pcre() const;

  const std::string text_;
  const bool uses_pcre_;
  std::string prefix_;
  bool exact_ = false;
  std::vector<Condition> conditions_;
  mutable std::optional<absl::StatusOr<Pattern>> pcre_;
  mutable bool filters_with_re2_ = false;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_POLICY_PATTERN_H_
