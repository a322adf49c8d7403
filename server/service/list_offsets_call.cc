// LocalService::ListOffsets: start, end, or the first record at or after a time.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/partition/log/epoch_at.h"
#include "server/partition/log/partition_reader.h"
#include "server/service/gathering.h"
#include "server/service/local_service.h"

namespace varve::server {
namespace {

// Of any position but a time.
absl::StatusOr<ResolvedOffset> Locate(const Position& position, Isolation isolation,
                                      const LogBounds& bounds) {
  const bool committed = isolation == Isolation::kReadCommitted;
  if (std::holds_alternative<StartPosition>(position))
    return ResolvedOffset{bounds.log_start, {}, bounds};
  if (std::holds_alternative<EndPosition>(position))
    return ResolvedOffset{committed ? bounds.last_stable : bounds.high_watermark, {}, bounds};
  const Offset offset = std::get<Offset>(position);
  if (offset >= bounds.log_start && offset <= bounds.high_watermark)
    return ResolvedOffset{offset, {}, bounds};
  absl::Status outside =
      MakeError(Reason::OFFSET_OUT_OF_RANGE, "offset ", offset, " is outside the log, ",
                bounds.log_start, " to ", bounds.high_watermark);
  if (offset < bounds.log_start) SetErrorDetail("log_start", StrCat(bounds.log_start), &outside);
  return outside;
}

// Open transactions are searched too, so that no reader starts beyond a record of that time.
void ResolveTimestamp(Partition& partition, WallTime time,
                      absl::AnyInvocable<void(absl::StatusOr<ResolvedOffset>)> done) {
  partition.reader().Find(
      RecordTimeQuery{time}, Isolation::kReadUncommitted,
      [bounds = partition.bounds(),
       done = std::move(done)](const absl::StatusOr<std::optional<OffsetMatch>>& found) mutable {
        if (!found.ok()) return done(found.status());
        const std::optional<OffsetMatch>& match = *found;
        // The search takes its own bounds later, so it may have covered more than `bounds`.
        if (!match || match->offset >= bounds.high_watermark)
          return done(ResolvedOffset{bounds.high_watermark, {}, bounds});
        done(ResolvedOffset{match->offset, match->append_time, bounds, match->timestamp});
      });
}

// On the partition's shard.
void ListOne(Partition& partition, const Position& position, Isolation isolation,
             absl::AnyInvocable<void(ListOffsetsResult)> done) {
  ListOffsetsResult result;
  result.leader_epoch = partition.leader_epoch();
  if (std::holds_alternative<StartPosition>(position)) {
    const Offset start = partition.bounds().log_start;
    result.match = OffsetMatch{start, EpochAt(partition.core().log().epochs(), start)};
  }
  ResolveCurrentPosition(partition, position, isolation,
                         [result = std::move(result),
                          done = std::move(done)](absl::StatusOr<ResolvedOffset> found) mutable {
                           result.status = found.status();
                           if (found.ok()) {
                             result.offset = found->offset;
                             result.append_time = found->append_time;
                             result.timestamp = found->timestamp;
                             // After a trim in between, the epoch of the start is unknown.
                             if (result.match && result.match->offset != found->offset)
                               result.match = OffsetMatch{found->offset, Term{}};
                           }
                           done(std::move(result));
                         });
}

// Runs on the partition's shard. A leader that has been replaced must not answer.
void QueryOne(Partition& partition, const OffsetQuery& query, Isolation isolation,
              absl::AnyInvocable<void(ListOffsetsResult)> done) {
  partition.ConfirmLeading([&partition, query, isolation,
                            done = std::move(done)](const absl::Status& leads) mutable {
    if (!leads.ok()) return done({.status = leads});
    auto answer =
        [&partition, epoch = partition.leader_epoch(),
         seeks_epoch_end = std::holds_alternative<EpochEndQuery>(query),
         done = std::move(done)](const absl::StatusOr<std::optional<OffsetMatch>>& found) mutable {
          // The partition may be gone only after an error.
          std::optional<OffsetMatch> match = found.value_or(std::nullopt);
          // A client whose position is beyond its epoch's end seeks there, so that must be in the
          // log.
          if (match && seeks_epoch_end)
            match->offset = std::max(match->offset, partition.bounds().log_start);
          done({.status = found.status(), .leader_epoch = epoch, .match = match});
        };
    partition.reader().Find(query, isolation, std::move(answer));
  });
}

}  // namespace

void ResolvePosition(Partition& partition, const Position& position, Isolation isolation,
                     absl::AnyInvocable<void(absl::StatusOr<ResolvedOffset>)> done) {
  if (const auto* timestamp = std::get_if<TimestampPosition>(&position))
    return ResolveTimestamp(partition, timestamp->time, std::move(done));
  if (const auto* time = std::get_if<TimePosition>(&position)) {
    return partition.reader().FindAppendTime(
        time->time, [bounds = partition.bounds(), done = std::move(done)](
                        absl::StatusOr<std::optional<OffsetMatch>> found) mutable {
          if (!found.ok()) return done(found.status());
          if (!*found) return done(ResolvedOffset{bounds.high_watermark, {}, bounds});
          done(ResolvedOffset{(*found)->offset, (*found)->timestamp, bounds});
        });
  }
  // Nothing but the end depends on what is known of transactions.
  const bool end = std::holds_alternative<EndPosition>(position);
  partition.reader().FindBounds(
      end ? isolation : Isolation::kReadUncommitted,
      [position, isolation, done = std::move(done)](absl::StatusOr<LogBounds> bounds) mutable {
        done(bounds.ok() ? Locate(position, isolation, *bounds) : bounds.status());
      });
}

void ConfirmFor(const Position& position, Partition& partition, Partition::ConfirmDone done) {
  const auto* offset = std::get_if<Offset>(&position);
  if (offset != nullptr && *offset <= partition.bounds().high_watermark)
    return done(absl::OkStatus());
  partition.ConfirmLeading(std::move(done));
}

void ResolveCurrentPosition(Partition& partition, const Position& position, Isolation isolation,
                            absl::AnyInvocable<void(absl::StatusOr<ResolvedOffset>)> done) {
  ConfirmFor(
      position, partition,
      [&partition, position, isolation, done = std::move(done)](const absl::Status& leads) mutable {
        if (!leads.ok()) return done(leads);
        ResolvePosition(partition, position, isolation, std::move(done));
      });
}

void LocalService::ListOffsets(RequestContext context, ListOffsetsRequest request,
                               Reply<ListOffsetsReply> reply) {
  auto pending = Admit(context, Rpc::kListOffsets, request, std::move(reply));
  if (!pending) return;
  if (absl::Status refused = CheckItemCount(request.items.size()); !refused.ok())
    return pending->AnswerLater(refused);

  auto gathering = std::make_shared<Gathering<ListOffsetsResult>>(
      request.items.size(),
      [pending, items = request.items](std::vector<ListOffsetsResult> results) {
        for (size_t i = 0; i < items.size(); ++i) {
          results[i].topic = items[i].topic;
          results[i].partition = items[i].partition;
        }
        pending->Answer(ListOffsetsReply{.results = std::move(results)});
      });
  for (size_t i = 0; i < request.items.size(); ++i) {
    const ListOffsetsItem& item = request.items[i];
    const auto group = parts_.catalogue.FindGroup(item.topic, item.partition);
    absl::Status status = group.status();
    if (status.ok() && !item.query && std::holds_alternative<Offset>(item.position))
      status =
          MakeError(Reason::INVALID_REQUEST, "ask for start, end or a time, not for an offset");
    if (!status.ok()) {
      parts_.host.requests().Post(
          [gathering, i, status] { gathering->Set(i, {.status = status}); });
      continue;
    }
    parts_.host.With(*group,
                     [gathering, i, group = *group, &host = parts_.host, position = item.position,
                      query = item.query, isolation = request.isolation](Partition* partition) {
                       if (partition == nullptr)
                         return gathering->Set(i, {.status = host.WhyMissing(group)});
                       auto done = [gathering, i](ListOffsetsResult result) {
                         gathering->Set(i, std::move(result));
                       };
                       if (query) return QueryOne(*partition, *query, isolation, std::move(done));
                       ListOne(*partition, position, isolation, std::move(done));
                     });
  }
}

}  // namespace varve::server
