// ValueDecoder: turns record values into text for `varve consume --decode`.
#ifndef VARVE_CLIENT_CLI_RECORDS_VALUE_DECODER_H_
#define VARVE_CLIENT_CLI_RECORDS_VALUE_DECODER_H_

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "common/value/value_format.h"
#include "varve/admin.h"
#include "varve/client.h"

namespace varve::cli {

// The topic's value.format. Absent if it has none, or if the topic cannot be described.
std::optional<ValueFormat> ValueFormatOfTopic(const Result<TopicDescription>& described);

struct DecodedValue {
  std::string_view format;  // "json", "msgpack", "text" or "hex"
  std::string text;         // safe on a terminal
  std::string error = {};   // why the value is shown as text or hex instead
};

// Not thread-safe.
class ValueDecoder {
 public:
  // `mode` is auto, json, msgpack or hex.
  ValueDecoder(const Client& client, std::string mode, ValueLayout layout)
      : client_(client), mode_(std::move(mode)), layout_(layout) {}

  // In auto mode, the first value of a topic makes it ask a broker for the topic's value.format.
  DecodedValue Decode(std::string_view topic, std::string_view value);

 private:
  std::optional<ValueFormat> ChooseFormat(std::string_view topic, std::string_view value);

  const Client& client_;
  const std::string mode_;
  const ValueLayout layout_;
  std::map<std::string, std::optional<ValueFormat>, std::less<>> topic_formats_;
};

// Adds "decoded_as", "decoded" and "decode_error" to the JSON object with which `out` ends.
void AppendDecodedFields(const DecodedValue& decoded, std::string& out);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_VALUE_DECODER_H_
