#include "server/cluster/absences.h"

#include <algorithm>

#include "server/cluster/clock_lags.h"

namespace varve::server {

void Absences::Note(WallTime from, WallTime to) {
  EndBy(std::min(from, to));
  if (to <= from) return;
  if (spans_.size() == kMaxSpans) spans_.erase(spans_.begin());
  spans_.push_back({from, to});
}

void Absences::EndBy(WallTime now) {
  while (!spans_.empty() && spans_.back().from >= now) spans_.pop_back();
  if (!spans_.empty()) spans_.back().to = std::min(spans_.back().to, now);
}

int64_t Absences::MsSince(WallTime since) const {
  int64_t total_ms = 0;
  for (const Span& span : spans_)
    if (span.to > since) total_ms += span.to - std::max(span.from, since);
  return total_ms;
}

void Absences::Encode(ByteWriter* out) const {
  out->Put(static_cast<uint8_t>(spans_.size()));
  for (const Span& span : spans_)
    for (const WallTime time : {span.from, span.to}) out->Put<int64_t>(time.value());
}

Absences Absences::Decode(ByteReader* in) {
  Absences out;
  for (int left = in->Get<uint8_t>(); left > 0; --left) {
    const Span span{WallTime{in->Get<int64_t>()}, WallTime{in->Get<int64_t>()}};
    if (!in->ok() || span.from < WallTime{} || span.to > kLatestClockReading) return {};
    out.Note(span.from, span.to);
  }
  return out;
}

}  // namespace varve::server
