#include "common/base/error.h"

#include <algorithm>
#include <array>

#include "absl/strings/str_replace.h"

namespace varve {
namespace {

constexpr std::string_view kReasonUrl = "varve.v1/reason";

constexpr auto kTable = std::to_array<ErrorInfo>({
#define VARVE_ERROR(number, name, phase, outcome, retryable, blames, code, kafka, exit, advice) \
  {Reason::name, #name,  ErrorPhase::phase,      Outcome::outcome,                              \
   retryable,    blames, absl::StatusCode::code, kafka,                                         \
   exit,         advice},
#include "common/base/error_table.inc"
#undef VARVE_ERROR
});

constexpr bool NumbersAscend() {
  for (size_t i = 1; i < kTable.size(); ++i)
    if (kTable[i - 1].reason >= kTable[i].reason) return false;
  return true;
}
static_assert(NumbersAscend(), "rows of error_table.inc are in order of number");
static_assert(kTable[0].reason == Reason::INTERNAL);

std::string UrlOfFact(Fact fact) { return StrCat("varve.fact/", static_cast<int>(fact)); }

}  // namespace

const ErrorInfo& InfoOf(Reason reason) {
  const auto at = std::lower_bound(kTable.begin(), kTable.end(), reason,
                                   [](const ErrorInfo& row, Reason r) { return row.reason < r; });
  return at != kTable.end() && at->reason == reason ? *at : kTable[0];
}

std::span<const ErrorInfo> AllErrors() { return kTable; }

Reason ReasonNamed(std::string_view name) {
  for (const ErrorInfo& row : kTable)
    if (row.name == name) return row.reason;
  return Reason::INTERNAL;
}

absl::Status MakeErrorText(Reason reason, std::string_view text) {
  const ErrorInfo& info = InfoOf(reason);
  absl::Status status(info.code, ToAbsl(text));
  status.SetPayload(ToAbsl(kReasonUrl), absl::Cord(ToAbsl(info.name)));
  return status;
}

Reason ReasonOf(const absl::Status& status) {
  if (status.ok()) return Reason::OK;
  const auto payload = status.GetPayload(ToAbsl(kReasonUrl));
  return payload ? ReasonNamed(std::string(*payload)) : Reason::INTERNAL;
}

absl::Status AddContext(const absl::Status& status, std::string_view context) {
  return status.ok() ? status : WithMessage(status, StrCat(context, ": ", status.message()));
}

absl::Status WithMessage(const absl::Status& status, std::string_view text) {
  absl::Status out(status.code(), ToAbsl(text));
  status.ForEachPayload(
      [&](absl::string_view url, const absl::Cord& payload) { out.SetPayload(url, payload); });
  return out;
}

absl::Status ReplaceInMessage(const absl::Status& status, std::string_view value,
                              std::string_view replacement) {
  // check-allow(error-text): the caller knows the value from elsewhere
  const auto text = absl::StrReplaceAll(status.message(), {{ToAbsl(value), ToAbsl(replacement)}});
  return WithMessage(status, text);
}

absl::Status WithFact(absl::Status status, Fact fact, std::string_view value) {
  if (!status.ok()) status.SetPayload(UrlOfFact(fact), absl::Cord(ToAbsl(value)));
  return status;
}

std::optional<std::string> FactOf(const absl::Status& status, Fact fact) {
  if (status.ok()) return std::nullopt;
  const auto payload = status.GetPayload(UrlOfFact(fact));
  return payload ? std::optional<std::string>(std::string(*payload)) : std::nullopt;
}

}  // namespace varve
