// Controller: the metadata of mirrors. server/mirror decides what it is to be.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"
#include "server/controller/controller.h"
#include "server/controller/topic_changes.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {

void Controller::ChangeMirror(const std::string& name, const MirrorEdit& edit, Done done) {
  absl::Status status = CheckDeciding();
  if (changing_mirrors_.contains(name))
    status.Update(MakeError(Reason::OVERLOADED, "another change of the mirror is in progress"));
  if (!status.ok()) return done(std::move(status));
  const absl::StatusOr<MirrorRef> next = edit(catalogue_.FindMirror(name));
  if (!next.ok()) return done(next.status());
  EntityChange change{MirrorKey(name), std::nullopt};
  const auto belongs = [&name](const TopicRef& topic) {
    return topic->mirror != nullptr && topic->mirror->mirror() == name;
  };
  if (*next != nullptr) {
    change.value = (*next)->SerializeAsString();
  } else if (topics_->creates_any() ||
             std::ranges::any_of(catalogue_.List("", SIZE_MAX), belongs)) {
    return done(MakeError(Reason::OVERLOADED, "a topic may still belong to the mirror"));
  }
  changing_mirrors_.insert(name);
  writer_->ProposeAndFold({change}, [this, alive = lifetime_.token(), name,
                                     done = std::move(done)](absl::Status end) mutable {
    if (!alive.expired()) changing_mirrors_.erase(name);
    done(std::move(end));
  });
}

void Controller::ChangeTopicMirrors(const std::vector<TopicId>& topics, const TopicMirrorEdit& edit,
                                    Done done) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return done(std::move(status));
  std::vector<EntityChange> changes;
  std::vector<TopicId> changed;
  for (const TopicId id : topics) {
    const TopicRef topic = catalogue_.FindById(id);
    if (topic == nullptr || topic->mirror == nullptr || topics_->IsDeleting(id)) continue;
    if (const auto free = topics_->FindToChange(topic->name, id.view()); !free.ok())
      return done(free.status());
    TopicEntry next = *topic;
    edit(next);
    changes.push_back(TopicChange(next));
    changed.push_back(id);
  }
  if (changes.empty()) return done(absl::OkStatus());
  topics_->ProposeChanges(changed, changes, std::move(done));
}

void Controller::CreateMirroredTopic(const ControllerCall& call,
                                     std::shared_ptr<const varve::state::v1::TopicMirror> mirror,
                                     TopicDone done) {
  const std::string& name = mirror->mirror();
  const MirrorRef owner = catalogue_.FindMirror(name);
  if (owner == nullptr || owner->paused() || owner->promoted() || changing_mirrors_.contains(name))
    return done(MakeError(Reason::OVERLOADED, "the mirror has changed"));
  topics_->CreateTopic(call, std::move(mirror), std::move(done));
}

void Controller::AddMirroredPartitions(const v1::AddPartitionsRequest& request, TopicDone done) {
  topics_->AddPartitions(CallWith(request), /*by_mirror=*/true, std::move(done));
}

void Controller::ConfirmRevision(Reply<Index> reply) {
  if (absl::Status status = CheckDeciding(); !status.ok()) return reply(std::move(status));
  metadata_.ConfirmLeading(
      [index = metadata_.commit_index(), reply = std::move(reply)](absl::Status status) mutable {
        if (!status.ok()) return reply(std::move(status));
        reply(index);
      });
}

}  // namespace varve::server
