#include "common/definitions/json_input.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::definitions {
namespace {

// Builds the values within the limits, and hands the entries of the outer arrays over.
class BoundedJsonBuilder final : public nlohmann::json_sax<Json> {
 public:
  explicit BoundedJsonBuilder(const EntryHandler& handler) : handler_(handler) {}

  bool null() override { return AddScalar(nullptr); }
  bool boolean(bool value) override { return AddScalar(value); }
  bool number_integer(int64_t value) override { return AddScalar(value); }
  bool number_unsigned(uint64_t value) override {
    if (value <= std::numeric_limits<int64_t>::max()) return AddScalar(static_cast<int64_t>(value));
    return Fail(StrCat("the number ", value, " is too large"));
  }
  bool number_float(double value, const std::string& /*text*/) override { return AddScalar(value); }
  bool string(std::string& value) override { return AddScalar(std::move(value)); }
  bool binary(Json::binary_t& /*value*/) override { return false; }
  bool start_object(size_t /*size*/) override { return Open(Json::object()); }
  bool start_array(size_t /*size*/) override { return Open(Json::array()); }
  bool end_object() override { return Close(); }
  bool end_array() override { return Close(); }
  bool key(std::string& name) override {
    if (open_.back()->contains(name))
      return Fail(StrCat("an object has the key ", QuoteText(name), " twice"));
    if (open_.size() == 1) member_ = name;
    key_ = std::move(name);
    return true;
  }
  bool parse_error(size_t /*position*/, const std::string& /*token*/,
                   const Json::exception& error) override {
    // The rest of the message repeats the input, which may be a password.
    // check-allow(error-text): the library has one code for all errors of syntax
    std::string_view message = error.what();
    message = message.substr(0, message.find("; last read"));
    message.remove_prefix(std::min(message.find(']') + 2, message.size()));
    return Fail(StrCat("the text is not JSON: ", EscapeText(message, 200)));
  }

  absl::StatusOr<Json> Take() {
    if (!status_.ok()) return status_;
    return std::move(root_);
  }

 private:
  [[nodiscard]] bool InHandledArray() const {
    return handler_ && open_.size() >= 2 && open_[1]->is_array();
  }
  Json* Add(Json value) {
    if (open_.empty() && !value.is_object()) {
      Fail("the text must be a JSON object");
      return nullptr;
    }
    if (++(InHandledArray() ? entry_values_ : values_) > kMaxJsonValues) {
      Fail(StrCat("an object has more than ", kMaxJsonValues, " values"));
      return nullptr;
    }
    if (open_.empty()) return &(root_ = std::move(value));
    if (open_.back()->is_object()) return &((*open_.back())[key_] = std::move(value));
    open_.back()->push_back(std::move(value));
    return &open_.back()->back();
  }
  bool AddScalar(Json value) { return Add(std::move(value)) != nullptr && EndValue(); }
  bool Open(Json container) {
    if (open_.size() == kMaxJsonDepth)
      return Fail(StrCat("objects and arrays nest more than ", kMaxJsonDepth, " deep"));
    open_.push_back(Add(std::move(container)));
    return open_.back() != nullptr;
  }
  bool Close() {
    open_.pop_back();
    return EndValue();
  }
  bool EndValue() {
    if (open_.size() != 2 || !InHandledArray()) return true;
    status_ = handler_(member_, open_.back()->back());
    open_.back()->clear();
    entry_values_ = 0;
    return status_.ok();
  }
  bool Fail(std::string_view why) {
    status_ = MakeErrorText(Reason::INVALID_REQUEST, why);
    return false;
  }

  const EntryHandler& handler_;
  Json root_;
  std::vector<Json*> open_;  // The outermost container is first.
  std::string member_;       // of the outermost object
  std::string key_;
  size_t values_ = 0;
  size_t entry_values_ = 0;
  absl::Status status_;
};

}  // namespace

absl::StatusOr<Json> ParseJsonObject(std::string_view text, const EntryHandler& handler) {
  if (text.find_first_not_of(" \t\r\n") == std::string_view::npos)
    return MakeError(Reason::INVALID_REQUEST, "the text is empty");
  BoundedJsonBuilder builder(handler);
  Json::sax_parse(text.begin(), text.end(), &builder);
  return builder.Take();
}

size_t MemoryOfParsing(std::string_view text) {
  constexpr size_t kBytesOfValue = 128;
  const auto values =
      std::ranges::count_if(text, [](char c) { return c == ',' || c == '[' || c == '{'; });
  return 3 * text.size() + kBytesOfValue * static_cast<size_t>(values);
}

std::string Dump(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace varve::definitions
