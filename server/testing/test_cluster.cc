// The public class, in the terms of the client library.
#include <utility>

#include "common/base/error.h"
#include "common/env/posix_signals.h"
#include "server/testing/local_cluster.h"
#include "varve/client.h"
#include "varve/testing.h"

namespace varve {
inline namespace v0 {
namespace {

RequestOutcome OutcomeOf(Outcome outcome) {
  if (outcome == Outcome::UNKNOWN) return RequestOutcome::kUnknown;
  return outcome == Outcome::APPLIED ? RequestOutcome::kApplied : RequestOutcome::kNotApplied;
}

Status StatusOf(const absl::Status& status) {
  if (status.ok()) return {};
  const ErrorInfo& row = InfoOf(ReasonOf(status));
  StatusParts parts;
  parts.reason = row.name;
  parts.message = MessageOf(status);
  parts.advice = row.advice;
  parts.retryable = row.retryable;
  parts.outcome = OutcomeOf(row.outcome);
  return Status(std::move(parts));
}

}  // namespace

TestCluster::TestCluster(std::unique_ptr<server::LocalCluster> cluster)
    : cluster_(std::move(cluster)) {}
TestCluster::TestCluster(TestCluster&&) noexcept = default;
TestCluster& TestCluster::operator=(TestCluster&&) noexcept = default;
TestCluster::~TestCluster() = default;

Result<TestCluster> TestCluster::Start(TestClusterOptions options) {
  // The brokers use the same Protobuf as the client, which reports a conflict with the program's.
  if (const Result<Client> client = Client::Create(); !client.ok()) return client.status();
  auto cluster = RunWithBlockedSignals([&] {
    return server::LocalCluster::Start(options.brokers, std::move(options.directory),
                                       options.log_level);
  });
  if (!cluster.ok()) return StatusOf(cluster.status());
  return TestCluster(*std::move(cluster));
}

const std::vector<std::string>& TestCluster::bootstrap() const { return cluster_->addresses(); }
Status TestCluster::StopBroker(int broker) { return StatusOf(cluster_->StopBroker(broker)); }
Status TestCluster::StartBroker(int broker) {
  return StatusOf(RunWithBlockedSignals([&] { return cluster_->StartBroker(broker); }));
}
Status TestCluster::KillBroker(int broker) {
  return StatusOf(cluster_->StopBroker(broker, /*abruptly=*/true));
}

Status TestCluster::FailAnswers(const std::string& method, uint32_t count,
                                const std::string& reason) {
  const ErrorInfo& row = InfoOf(ReasonNamed(reason));
  if (row.name != reason)
    return StatusOf(MakeError(Reason::INVALID_REQUEST, "there is no reason \"", reason, "\""));
  return StatusOf(cluster_->faults().Plan(
      method, count, {.error = MakeError(row.reason, "a test wants this answer to fail")}));
}

Status TestCluster::DelayAnswers(const std::string& method, uint32_t count,
                                 std::chrono::milliseconds delay) {
  return StatusOf(cluster_->faults().Plan(method, count, {.delay = delay.count() * kMillisecond}));
}

}  // namespace v0
}  // namespace varve
