// The messages of PeerService::LookUp.
#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/listeners/peer/peer_codec.h"

namespace varve::server {
namespace {

namespace pb = varve::internal::v1;

void WritePosition(const Position& in, pb::LookUpItem* out) {
  if (const auto* offset = std::get_if<Offset>(&in)) {
    out->set_offset(offset->value());
  } else if (const auto* time = std::get_if<TimePosition>(&in)) {
    out->set_append_time_ms(time->time.value());
  } else if (const auto* timestamp = std::get_if<TimestampPosition>(&in)) {
    out->set_append_time_ms(timestamp->time.value());
    out->set_by_timestamp(true);
  } else if (std::holds_alternative<StartPosition>(in)) {
    out->set_start(true);
  } else {
    out->set_end(true);
  }
}

absl::StatusOr<Position> ReadPosition(const pb::LookUpItem& in) {
  switch (in.position_case()) {
    case pb::LookUpItem::kOffset:
      return Position(Offset(in.offset()));
    case pb::LookUpItem::kAppendTimeMs:
      if (in.by_timestamp()) return Position(TimestampPosition{WallTime(in.append_time_ms())});
      return Position(TimePosition{WallTime(in.append_time_ms())});
    case pb::LookUpItem::kStart:
      if (in.start()) return Position(StartPosition{});
      break;
    case pb::LookUpItem::kEnd:
      if (in.end()) return Position(EndPosition{});
      break;
    case pb::LookUpItem::POSITION_NOT_SET:
      break;
  }
  return MakeError(Reason::INVALID_REQUEST, "items.position must be given");
}

}  // namespace

void ToProto(const LookUpRequest& in, pb::LookUpRequest* out) {
  for (const LookUpItem& item : in.items) {
    pb::LookUpItem* to = out->add_items();
    to->set_group_id(item.group.value());
    WritePosition(item.position, to);
    to->set_leader_epoch(item.leader_epoch.value());
    to->set_reader(item.reader);
    to->set_purpose(static_cast<pb::LookUpPurpose>(item.purpose));
    to->set_last_bytes(item.last_bytes);
  }
}

absl::StatusOr<LookUpRequest> FromProto(const pb::LookUpRequest& in) {
  if (in.items_size() < 1 || static_cast<uint32_t>(in.items_size()) > limits::kMaxRequestItems)
    return MakeError(Reason::INVALID_REQUEST, "items has ", in.items_size(),
                     " items; it must have 1 to ", limits::kMaxRequestItems);
  LookUpRequest out;
  for (const pb::LookUpItem& item : in.items()) {
    if (item.group_id() == 0)
      return MakeError(Reason::INVALID_REQUEST, "an item's group_id must be given");
    if (!pb::LookUpPurpose_IsValid(item.purpose()))
      return MakeError(Reason::UNSUPPORTED_FEATURE,
                       "an item's purpose is not known to this version");
    VARVE_ASSIGN_OR_RETURN(Position position, ReadPosition(item));
    out.items.push_back({GroupId(item.group_id()), position,
                         std::min(Term(item.leader_epoch()), kMaxTerm), item.reader(),
                         static_cast<LookUpPurpose>(item.purpose()), item.last_bytes()});
  }
  return out;
}

void ToProto(const LookUpReply& in, pb::LookUpReply* out) {
  for (const LookUpResult& result : in.results) {
    pb::LookUpResult* to = out->add_results();
    if (!result.status.ok()) {
      to->set_reason(std::string(InfoOf(ReasonOf(result.status)).name));
      to->set_message(std::string(MessageOf(result.status)));
      continue;
    }
    to->set_offset(result.offset.value());
    if (result.append_time) to->set_append_time_ms(result.append_time->value());
    to->set_unused_offsets(result.unused_offsets);
    for (const OffsetRange& gap : result.gaps.gaps())
      for (const Offset bound : {gap.from, gap.to}) to->add_gaps(bound.value());
    for (const RefusedRead& read : result.refused) {
      pb::RefusedRead* added = to->add_refused();
      added->set_offset(read.offset.value());
      added->set_log_start(read.log_start.value());
      added->set_time_ms(read.time.value());
    }
    if (result.reader_start) to->set_reader_start(result.reader_start->value());
    to->set_log_start(result.bounds.log_start.value());
    to->set_high_watermark(result.bounds.high_watermark.value());
  }
}

absl::StatusOr<LookUpReply> FromProto(const pb::LookUpReply& in) {
  LookUpReply out;
  for (const pb::LookUpResult& result : in.results()) {
    LookUpResult& to = out.results.emplace_back();
    if (!result.reason().empty()) {
      to.status = MakeError(ReasonNamed(result.reason()), result.message());
      continue;
    }
    to.offset = Offset(result.offset());
    if (result.has_append_time_ms()) to.append_time = WallTime(result.append_time_ms());
    to.unused_offsets = result.unused_offsets();
    for (int i = 1; i < result.gaps_size(); i += 2)
      to.gaps.Add({Offset(result.gaps(i - 1)), Offset(result.gaps(i))});
    for (const pb::RefusedRead& read : result.refused())
      to.refused.push_back(
          {Offset(read.offset()), Offset(read.log_start()), WallTime(read.time_ms())});
    if (result.has_reader_start()) to.reader_start = Offset(result.reader_start());
    to.bounds = {Offset(result.log_start()), Offset(result.high_watermark()),
                 Offset(result.high_watermark())};
  }
  return out;
}

}  // namespace varve::server
