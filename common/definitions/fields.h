// Fields: reads the members of a JSON object as leniently as RabbitMQ does.
#ifndef VARVE_COMMON_DEFINITIONS_FIELDS_H_
#define VARVE_COMMON_DEFINITIONS_FIELDS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/definitions/json_input.h"
#include "varve/v1/queue.pb.h"

namespace varve::definitions {

using ValueTable = google::protobuf::Map<std::string, v1::QueueValue>;

// It remembers the first error, and returns an empty value for a bad member. A null counts as
// absent. A member without a default is required. Not thread-safe.
class Fields {
 public:
  // `object` must outlive this reader.
  explicit Fields(const Json& object);

  [[nodiscard]] bool Has(const std::string& key) const { return Find(key) != nullptr; }
  std::string Text(const std::string& key, std::optional<std::string_view> absent = std::nullopt);
  // These two also take their value as a string, which is how rabbitmqadmin sends it.
  bool Flag(const std::string& key, bool absent);
  int64_t Number(const std::string& key, int64_t least, int64_t most,
                 std::optional<int64_t> absent = std::nullopt);
  // An array of strings, or a string with commas.
  std::vector<std::string> Words(const std::string& key);
  // An absent object is empty, and so is an empty array.
  const Json& Object(const std::string& key);
  void Table(const std::string& key, ValueTable* out);

  void Require(const std::string& key);
  // `why` continues a sentence that begins with the key.
  void Refuse(const std::string& key, std::string_view why);
  // INVALID_REQUEST after an error.
  [[nodiscard]] const absl::Status& status() const { return status_; }

 private:
  [[nodiscard]] const Json* Find(const std::string& key) const;

  const Json& object_;
  absl::Status status_;
};

// Binary values become text, and timestamps become numbers.
Json TableToJson(const ValueTable& table);
// Whether the table has a value whose type TableToJson changes.
bool LosesTypesInJson(const ValueTable& table);

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_FIELDS_H_
