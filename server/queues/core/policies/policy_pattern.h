// PolicyPattern: the regular expression that selects the names to which a policy applies.
#ifndef VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_PATTERN_H_
#define VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_PATTERN_H_

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"

namespace re2 {
class RE2;
}

namespace varve::server::queues {

// Matches the bytes of any part of a name, in linear time. The syntax is that of RE2. It also takes
// the lookaheads that RabbitMQ's users write, such as ^(?!amq\.), if only literal text stands
// between them and the leading ^.
//
// It is compiled when a name first has its prefix, so it is not thread-safe.
class PolicyPattern {
 public:
  explicit PolicyPattern(std::string_view pattern);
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
  static const re2::RE2& Compile(const Condition& condition);

  std::string prefix_;
  bool exact_ = false;
  std::vector<Condition> conditions_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_POLICIES_POLICY_PATTERN_H_
