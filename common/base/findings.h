// The conditions that 'varve doctor' and the console derive from the brokers' answers. The client
// and the broker have their own types for these, with the members of varve/cluster_status.h.
#ifndef VARVE_COMMON_BASE_FINDINGS_H_
#define VARVE_COMMON_BASE_FINDINGS_H_

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/condition.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve {

// By default, a queue is reported when nobody has taken its messages for this long.
inline constexpr std::chrono::minutes kQueueWait{5};

template <class Finding>
Finding MakeFinding(ConditionCode code, const std::string& cause) {
  const ConditionInfo& info = InfoOf(code);
  Finding finding;
  finding.code = info.name;
  finding.severity = NameOf(info.severity);
  finding.cause = cause;
  finding.advice = info.advice;
  return finding;
}

// A listing of the queues needs the leader of every partition of @queues.
template <class Finding>
bool CanListQueues(const std::vector<Finding>& findings) {
  return std::none_of(findings.begin(), findings.end(), [](const Finding& finding) {
    return finding.code == InfoOf(ConditionCode::kLeaderless).name;
  });
}

inline std::string QueueInFinding(std::string_view name, std::string_view virtual_host) {
  const bool named = !virtual_host.empty() && virtual_host != "/";
  return "queue " + QuoteText(name) + (named ? " in virtual host " + QuoteText(virtual_host) : "");
}

struct QueueBacklog {
  std::string_view name;
  uint64_t ready = 0;
  uint64_t unacknowledged = 0;
  uint64_t consumers = 0;
  std::chrono::milliseconds stalled{0};
  std::string_view virtual_host = {};
};

// Adds queue_not_drained if the queue has stalled for at least `patience`.
template <class Finding>
void CheckBacklog(const QueueBacklog& queue, std::chrono::nanoseconds patience,
                  std::vector<Finding>& findings) {
  if (queue.stalled.count() <= 0 || queue.stalled < patience) return;
  const std::string why =
      queue.consumers == 0
          ? std::string("no consumer")
          : "its consumers hold " + std::to_string(queue.unacknowledged) + " and take no more";
  findings.push_back(MakeFinding<Finding>(
      ConditionCode::kQueueNotDrained,
      QueueInFinding(queue.name, queue.virtual_host) + " has " + std::to_string(queue.ready) +
          (queue.ready == 1 ? " message" : " messages") + " ready, and " + why));
  findings.back().age_ms = static_cast<uint64_t>(queue.stalled.count());
}

struct RefusedDeadLetters {
  std::string_view queue;
  uint64_t count = 0;
  std::chrono::milliseconds age{0};
  std::string_view refusal;
  std::string_view virtual_host = {};
};

// Adds queue_not_drained if the queue has had refused dead letters for at least `patience`.
template <class Finding>
void CheckDeadLetters(const RefusedDeadLetters& letters, std::chrono::nanoseconds patience,
                      std::vector<Finding>& findings) {
  if (letters.count == 0 || letters.age < patience) return;
  const bool delayed = letters.queue.starts_with("amq.delayed.");
  findings.push_back(MakeFinding<Finding>(
      ConditionCode::kQueueNotDrained,
      QueueInFinding(letters.queue, letters.virtual_host) + " has " +
          std::to_string(letters.count) + (delayed ? " due message" : " dead letter") +
          (letters.count == 1 ? "" : "s") +
          " that cannot be published: " + std::string(letters.refusal)));
  findings.back().age_ms = static_cast<uint64_t>(letters.age.count());
  findings.back().advice =
      delayed ? "Make the target accept them, or bind a queue to the delayed-message exchange in "
                "its place. They are kept, and retried at least every 30 s."
              : "They are kept until a target accepts them. Read them with 'varve queue peek "
                "--kept', and then redrive or purge them with the same option.";
}

struct ReportedQueueProblem {
  std::string_view queue;
  std::string_view code;
  std::string_view cause;
  uint64_t age_ms = 0;
  std::string_view virtual_host = {};
};

// Adds a problem that the queue's leader has reported. A low disk blocks many queues at once, so
// it is added once and without a queue's name.
template <class Finding>
void AddQueueProblem(const ReportedQueueProblem& problem, std::vector<Finding>& findings) {
  // A newer broker may report a code that this program does not know.
  const ConditionCode code = ConditionNamed(problem.code).value_or(ConditionCode::kQueueNotDrained);
  std::string cause(problem.cause);
  const auto same = [&cause](const Finding& finding) { return finding.cause == cause; };
  if (code != ConditionCode::kQueuePublishersBlocked) {
    cause = QueueInFinding(problem.queue, problem.virtual_host) + ": " + cause;
  } else if (std::any_of(findings.begin(), findings.end(), same)) {
    return;
  }
  findings.push_back(MakeFinding<Finding>(code, cause));
  findings.back().age_ms = problem.age_ms;
}

// Adds queues_unavailable for a listing that got no answer, unless a critical finding explains it.
template <class Finding>
void AddUnlistedQueues(Reason reason, std::vector<Finding>& findings) {
  if (reason != Reason::DEADLINE_EXCEEDED && reason != Reason::QUEUE_SESSION_ENDED) return;
  for (const Finding& finding : findings)
    if (finding.severity == NameOf(Severity::kCritical)) return;
  findings.push_back(
      MakeFinding<Finding>(ConditionCode::kQueuesUnavailable,
                           StrCat("listing the queues failed with ", InfoOf(reason).name)));
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_FINDINGS_H_
