#include "server/cluster/mark_note.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "raft/shell/packet.h"

namespace varve::server {
namespace {

constexpr uint8_t kVersion = 1;
constexpr size_t kMaxNoteAddressBytes = 300;
constexpr size_t kBytesAfterClockHistory = 3 * sizeof(uint8_t) + 5 * sizeof(uint64_t);

void PutMark(const storage::PeerMark& mark, ByteWriter* out) {
  out->PutBytes(mark.directory.view());
  out->Put(mark.process_epoch);
  out->Put(mark.incarnation);
  out->Put(mark.durable.value());
}

storage::PeerMark GetMark(NodeId node, ByteReader* in) {
  storage::PeerMark mark;
  mark.node = node;
  mark.directory.Read(in->GetBytes(mark.directory.bytes.size()));
  mark.process_epoch = in->Get<uint64_t>();
  mark.incarnation = in->Get<uint64_t>();
  mark.durable = CommitSequence{in->Get<uint64_t>()};
  return mark;
}

void PutLagReport(const LagReport& report, ByteWriter* out) {
  out->Put(static_cast<uint8_t>(report.size()));
  for (const LagRange& range : report) {
    out->Put<uint32_t>(range.follower.value());
    out->Put<uint64_t>(range.first.value());
    out->Put<uint64_t>(range.last.value());
  }
}

// Older releases send none.
void GetReports(ByteReader in, MarkNote* note) {
  LagReport lag(std::min<size_t>(in.Get<uint8_t>(), kMaxLagRanges));
  for (LagRange& range : lag)
    range = {NodeId{in.Get<uint32_t>()}, GroupId{in.Get<uint64_t>()}, GroupId{in.Get<uint64_t>()}};
  if (in.ok()) note->lag = std::move(lag);
  const WallTime time{in.Get<int64_t>()};
  if (auto history = ClockHistory::Decode(&in)) note->clock = {time, *std::move(history)};
  const ReadinessReport readiness{in.Get<uint8_t>() != 0, Index{in.Get<uint64_t>()}};
  if (!note->clock || !in.ok()) return;
  note->readiness = readiness;
  ClockReport& clock = *note->clock;
  for (WallTime* event : {&clock.restored_at, &clock.confirmed_at, &clock.released_at})
    *event = WallTime{in.Get<int64_t>()};
  note->holds_upgrade = in.ok() && in.remaining() > 0 && in.Get<uint8_t>() != 0;
  const auto phase = static_cast<ProcessPhase>(in.Get<uint8_t>());
  if (in.ok() && phase <= ProcessPhase::kStopping) note->phase = phase;
  const auto held_ms = in.Get<int64_t>();
  if (in.ok()) clock.held_ms = held_ms;
  clock.corrections = ClockLags::Decode(&in);
}

}  // namespace

std::string EncodeMarkNote(const MarkNote& note) {
  std::string bytes;
  ByteWriter out(&bytes);
  out.Put(kVersion);
  out.Put(static_cast<uint8_t>(note.said.recovered.has_value()));
  PutMark(note.said.now, &out);
  PutMark(note.said.recovered.value_or(storage::PeerMark{}), &out);
  out.Put(note.said.settled_epoch);
  PutMark(note.remembered, &out);
  out.Put(note.max_feature_level);
  const std::string_view address =
      note.peer_address.size() <= kMaxNoteAddressBytes ? note.peer_address : std::string_view();
  out.Put(static_cast<uint16_t>(address.size()));
  out.PutBytes(address);
  out.Put(note.disk_latency_ms);
  PutLagReport(note.lag, &out);
  if (note.clock) {
    out.Put<int64_t>(note.clock->time.value());
    ClockHistory history = note.clock->history;
    history.ShortenTo(raft::kMaxNoteBytes - bytes.size() - kBytesAfterClockHistory);
    history.Encode(&out);
    out.Put(static_cast<uint8_t>(note.readiness.hears_receiver));
    out.Put<uint64_t>(note.readiness.metadata.value());
    const ClockReport& clock = *note.clock;
    for (const WallTime event : {clock.restored_at, clock.confirmed_at, clock.released_at})
      out.Put<int64_t>(event.value());
    out.Put(static_cast<uint8_t>(note.holds_upgrade));
    out.Put(static_cast<uint8_t>(note.phase));
    ClockLags corrections = clock.corrections;
    if (clock.held_ms > 0 || corrections != ClockLags()) out.Put<int64_t>(clock.held_ms);
    // The rare note that has no room for them is followed by one that has.
    if (corrections != ClockLags() &&
        bytes.size() + ClockLags::kLeastBytes <= raft::kMaxNoteBytes) {
      corrections.ShortenTo(raft::kMaxNoteBytes - bytes.size());
      corrections.Encode(&out);
    }
  }
  return bytes;
}

absl::StatusOr<MarkNote> DecodeMarkNote(std::string_view bytes, NodeId from, NodeId to) {
  ByteReader in(bytes);
  const auto version = in.Get<uint8_t>();
  const auto recovered = in.Get<uint8_t>();
  MarkNote note;
  note.said.now = GetMark(from, &in);
  const storage::PeerMark began = GetMark(from, &in);
  if (recovered == 1) note.said.recovered = began;
  note.said.settled_epoch = in.Get<uint64_t>();
  note.remembered = GetMark(to, &in);
  if (in.ok() && in.remaining() >= sizeof(uint32_t) + sizeof(uint16_t)) {
    note.max_feature_level = in.Get<uint32_t>();
    const auto size = in.Get<uint16_t>();
    if (size <= std::min(kMaxNoteAddressBytes, in.remaining())) {
      note.peer_address = in.GetBytes(size);
      if (in.remaining() >= sizeof(uint32_t)) note.disk_latency_ms = in.Get<uint32_t>();
      GetReports(in, &note);
    }
  }
  if (!in.ok() || version != kVersion || recovered > 1)
    return MakeError(Reason::DATA_LOSS, "a note of ", bytes.size(), " bytes and version ",
                     static_cast<int>(version), " holds no durable positions of directories");
  return note;
}

}  // namespace varve::server
