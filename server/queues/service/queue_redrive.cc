#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/queues/core/dead_letter.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/core/queue_settings.h"
#include "server/queues/service/delivery_book.h"
#include "server/queues/service/move_rights.h"
#include "server/queues/service/queue_audit.h"
#include "server/queues/service/queue_operations.h"

namespace varve::server::queueing {
namespace {

constexpr uint64_t kRedriveStep = 500;
// Skipped messages are held until the end, or the redrive would get them again.
constexpr uint64_t kMaxRedriveSkips = 10'000;

// The queue in the history of a message that was stored below feature level 6, and so does not say
// who wrote that history. A record from a topic does not count: its producer chose its address too.
std::optional<std::string> OriginOfOlderLetter(const pb::QueueMessage& message) {
  if (message.verified_deaths() > 0 || message.has_publisher() ||
      queues::FindField(message.headers(), "varve.topic") != nullptr)
    return std::nullopt;
  pb::QueueMessage history;
  *history.mutable_headers() = message.headers();
  return queues::PrepareRedrive(&history);
}

// Takes messages like a consumer, and acknowledges each when its target has committed it.
class Redrive : public std::enable_shared_from_this<Redrive> {
 public:
  Redrive(ScopeRef scope, RedriveRequest request, QueueReply<RedriveReply> reply)
      : scope_(std::move(scope)),
        request_(std::move(request)),
        reply_(std::move(reply)),
        left_(request_.max_messages == 0 ? UINT64_MAX : request_.max_messages) {}

  void Step() {
    if (left_ == 0 || result_.skipped >= kMaxRedriveSkips || scope_->closing)
      return Finish(absl::OkStatus());
    pb::QueueCommand command = scope_->CommandFor(request_.queue);
    command.mutable_get()->set_max_messages(static_cast<uint32_t>(std::min(left_, kRedriveStep)));
    command.mutable_get()->set_kept(request_.kept);
    scope_->backend.Submit(
        std::move(command),
        [self = shared_from_this()](const absl::Status& status, pb::QueueReply& got) {
          if (!status.ok() || got.deliveries().empty()) return self->Finish(status);
          self->LookUpOrigins(std::make_shared<pb::QueueReply>(std::move(got)));
        });
  }

 private:
  void LookUpOrigins(const std::shared_ptr<pb::QueueReply>& got) {
    for (const pb::QueueDelivery& delivery : got->deliveries())
      taken_.push_back(scope_->SessionOf(request_.queue).Hold(got->queue_id(), delivery.id()));
    const Security* security = scope_->backend.parts().gate.security();
    if (!request_.target.empty() || security == nullptr || !security->checks_rights())
      return MoveAll(*got);
    origins_.clear();
    const Join join([self = shared_from_this(), got](const absl::Status&) { self->MoveAll(*got); });
    for (const pb::QueueDelivery& delivery : got->deliveries()) {
      pb::QueueMessage message;
      if (!message.ParseFromString(delivery.message())) continue;
      const std::optional<std::string> name = OriginOfOlderLetter(message);
      if (!name || name->size() > queues::kMaxQueueNameBytes ||
          !origins_.try_emplace(*name).second ||
          security->DeniesUser("*", "", Operation::kWrite,
                               {Resource::Kind::kQueue, *name, scope_->virtual_host().name()}))
        continue;
      scope_->backend.Submit(
          DescribeCommand(scope_->virtual_host().Qualify(*name)),
          [this, name, done = join.Add()](const absl::Status& status,
                                          pb::QueueReply& found) mutable {
            for (const pb::QueueInfo& queue : found.queues())
              origins_[*name] =
                  queues::ParseQueueSettings(queue.definition()).value_or(queues::QueueSettings());
            done(status);
          });
    }
    join.Seal();
  }

  // An older letter is believed if it has the address to which its origin sends dead letters.
  [[nodiscard]] bool HasVerifiedHistory(const pb::QueueMessage& message) const {
    if (message.verified_deaths() > 0) return true;
    const auto origin = origins_.find(OriginOfOlderLetter(message).value_or(""));
    if (origin == origins_.end()) return false;
    const queues::QueueSettings& settings = origin->second;
    return settings.dead_letter_exchange == message.exchange() &&
           (settings.dead_letter_routing_key
                ? settings.dead_letter_routing_key == message.routing_key()
                : !message.exchange().empty());
  }

  void MoveAll(const pb::QueueReply& got) {
    // Messages that die again during the redrive arrive behind these, and stay.
    left_ = std::min(left_ - static_cast<uint64_t>(got.deliveries_size()), got.messages());
    const Join join([self = shared_from_this()](const absl::Status&) {
      SendSettlements(self->scope_->backend, std::exchange(self->moved_, {}), /*may_wait=*/false,
                      [self](const absl::Status& status) {
                        status.ok() ? self->Step() : self->Finish(status);
                      });
    });
    for (const pb::QueueDelivery& delivery : got.deliveries()) {
      const HeldMessage held = taken_.front();
      taken_.pop_front();
      absl::StatusOr<RoutedMessage> routed = Address(delivery);
      if (!routed.ok()) {
        Note(held, routed.status());
        continue;
      }
      std::string target = routed->targets.queues.front().name;
      scope_->backend.dispatcher().Send(
          *std::move(routed), nullptr,
          [this, held, target = std::move(target), done = join.Add()](const absl::Status& error,
                                                                      bool stored) mutable {
            if (stored) ++moved_to_[target];
            Note(held, !error.ok() || stored ? error : UnknownQueue(target));
            done(absl::OkStatus());
          });
    }
    join.Seal();
  }

  absl::StatusOr<RoutedMessage> Address(const pb::QueueDelivery& delivery) const {
    pb::QueueMessage message;
    if (!message.ParseFromString(delivery.message()))
      return MakeError(Reason::INVALID_MESSAGE, "the stored message does not parse");
    const bool verified = HasVerifiedHistory(message);
    // After one death, the restored key is the publisher's. After more, a queue may have set it.
    const bool was_readdressed = message.has_readdressed_by() && message.verified_deaths() > 1;
    std::optional<std::string> target = queues::PrepareRedrive(&message);
    RecordRestoredAddress(scope_->backend.parts(), was_readdressed, request_.target, &message);
    if (!request_.target.empty()) target = request_.target;
    if (!target)
      return MakeError(Reason::INVALID_MESSAGE,
                       "the message has no x-death header, so it needs a target queue");
    VARVE_RETURN_IF_ERROR(scope_->AdmitQueue(Operation::kSendByName, *target));
    target = scope_->virtual_host().Qualify(*target);
    if (request_.target.empty()) {
      const DeniedMove denied = CheckReturn(scope_->backend.parts(), message, verified, *target);
      if (!denied.error.ok() && denied.error != result_.first_skip)
        AuditDeniedMove(scope_->backend.parts(), denied);
      VARVE_RETURN_IF_ERROR(denied.error);
    }
    RoutedMessage routed;
    routed.targets.queues.push_back({*std::move(target), 0});
    VARVE_ASSIGN_OR_RETURN(routed.publish,
                           queues::MakePublish(message, queues::PublishOrigin::kBroker));
    routed.publish.set_redriven(true);
    return routed;
  }

  void Note(const HeldMessage& held, const absl::Status& status) {
    if (status.ok()) {
      ++result_.moved;
      return moved_.push_back({0, held});
    }
    ++result_.skipped;
    result_.first_skip.Update(status);
    // The messages behind this one have the same target.
    if (ReasonOf(status) == Reason::QUEUE_FULL && (request_.kept || !request_.target.empty()))
      left_ = 0;
    skipped_.push_back({0, held, 0, pb::QueueSettle::UNSEEN});
  }

  void Finish(absl::Status status) {
    std::string what = AuditedQueue(scope_->virtual_host().Qualify(request_.queue));
    for (const auto& [target, count] : moved_to_)
      what += StrCat(", ", count, " to ", AuditedQueue(target));
    scope_->connection->Audit("Redrive", what, moved_to_.empty() ? status : absl::OkStatus());
    SendSettlements(scope_->backend, std::move(skipped_), /*may_wait=*/false,
                    [self = shared_from_this(), status = std::move(status)](const absl::Status&) {
                      if (!status.ok()) return self->reply_(status);
                      self->reply_(self->result_);
                    });
  }

  const ScopeRef scope_;
  const RedriveRequest request_;
  QueueReply<RedriveReply> reply_;
  uint64_t left_;
  RedriveReply result_;
  std::deque<HeldMessage> taken_;  // the deliveries of this step
  // Of the older letters of this step. A queue that is denied to some user has empty settings.
  std::map<std::string, queues::QueueSettings> origins_;
  std::map<std::string, uint64_t> moved_to_;  // counts, by queue
  std::vector<SettledDelivery> moved_;
  std::vector<SettledDelivery> skipped_;
};

}  // namespace

void RedriveQueue(const ScopeRef& scope, RedriveRequest request, QueueReply<RedriveReply> reply) {
  absl::Status right = scope->AdmitQueue(Operation::kRead, request.queue);
  if (right.ok() && !request.target.empty())
    right = scope->AdmitQueue(Operation::kSendByName, request.target);
  right.Update(CheckLevelForKept(*scope, request.kept));
  if (!right.ok()) return reply(right);
  if (request.target.empty())
    return std::make_shared<Redrive>(scope, std::move(request), std::move(reply))->Step();
  pb::QueueCommand command = DescribeCommand(scope->virtual_host().Qualify(request.target));
  scope->backend.Submit(
      std::move(command), [scope, request = std::move(request), reply = std::move(reply)](
                              const absl::Status& found, pb::QueueReply&) mutable {
        if (!found.ok()) return reply(found);
        std::make_shared<Redrive>(scope, std::move(request), std::move(reply))->Step();
      });
}

}  // namespace varve::server::queueing
