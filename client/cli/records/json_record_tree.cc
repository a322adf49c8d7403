#include "client/cli/records/json_record_tree.h"

#include <string>
#include <utility>
#include <vector>

#include "common/base/limits.h"
#include "common/base/strings.h"
#include "common/value/value_format.h"

namespace varve::cli {
namespace {

// The field "decoded" holds a value of the greatest depth, with MessagePack's types as objects.
constexpr size_t kMaxJsonLineDepth = 2 * kMaxValueDepth;
constexpr size_t kMaxJsonRecordFields = 32;
// A header has two fields. A third one is kept for the error that names it.
constexpr size_t kMaxJsonHeaderFields = 3;

// Takes the events of nlohmann::json::sax_parse, which ends at the first one that returns false.
class RecordTreeBuilder {
 public:
  using Tree = nlohmann::json;

  explicit RecordTreeBuilder(Tree& root) : root_(root) {}

  bool null() { return Add(nullptr); }
  bool boolean(bool value) { return Add(value); }
  bool number_integer(int64_t value) { return Add(value); }
  bool number_unsigned(uint64_t value) { return Add(value); }
  bool number_float(double value, const std::string& /*text*/) { return Add(value); }
  bool string(std::string& value) { return skipped_ > 0 || Add(std::move(value)); }
  bool binary(Tree::binary_t& /*value*/) { return false; }
  bool start_object(size_t /*size*/) { return Open(Tree::value_t::object); }
  bool start_array(size_t /*size*/) { return Open(Tree::value_t::array); }
  bool end_object() { return Close(); }
  bool end_array() { return Close(); }
  bool key(std::string& name) {
    if (skipped_ == 0) key_ = std::move(name);
    return true;
  }
  bool parse_error(size_t /*position*/, const std::string& /*token*/,
                   const Tree::exception& /*error*/) {
    return false;
  }

  // Empty unless the line has exceeded a limit.
  [[nodiscard]] const std::string& excess() const { return excess_; }

 private:
  bool Add(Tree value) { return skipped_ > 0 || Store(std::move(value)) != nullptr; }

  Tree* Store(Tree value) {
    if (open_.empty()) return value.is_object() ? &(root_ = std::move(value)) : nullptr;
    Tree& parent = *open_.back();
    if (parent.is_array()) {
      if (parent.size() < limits::kMaxRecordHeaders) return &parent.emplace_back(std::move(value));
      excess_ = StrCat("the record has more than ", limits::kMaxRecordHeaders, " headers");
      return nullptr;
    }
    const bool is_record = open_.size() == 1;
    if (parent.size() < (is_record ? kMaxJsonRecordFields : kMaxJsonHeaderFields))
      return &(parent[key_] = std::move(value));
    excess_ = is_record ? "the object has too many fields" : "a header has too many fields";
    return nullptr;
  }

  bool Open(Tree::value_t kind) {
    if (skipped_ > 0) {
      if (open_.size() + ++skipped_ <= kMaxJsonLineDepth) return true;
      excess_ = StrCat("the line is nested more than ", kMaxJsonLineDepth, " levels deep");
      return false;
    }
    const bool kept = kind == Tree::value_t::array ? open_.size() == 1 && key_ == "headers"
                                                   : open_.empty() || open_.back()->is_array();
    Tree* stored = Store(Tree(kind));
    if (kept) open_.push_back(stored);
    skipped_ = kept ? 0 : 1;
    return stored != nullptr;
  }

  bool Close() {
    if (skipped_ > 0) {
      --skipped_;
    } else {
      open_.pop_back();
    }
    return true;
  }

  Tree& root_;
  std::vector<Tree*> open_;  // the record, its headers, one header
  size_t skipped_ = 0;       // the depth below the last of those
  std::string key_;
  std::string excess_;
};

}  // namespace

absl::StatusOr<nlohmann::json> ParseJsonRecordTree(std::string_view line) {
  nlohmann::json tree;
  RecordTreeBuilder builder(tree);
  if (nlohmann::json::sax_parse(line, &builder)) return tree;
  if (!builder.excess().empty()) return absl::InvalidArgumentError(builder.excess());
  const absl::Status why = CheckValue(ValueFormat::kJson, line);
  return absl::InvalidArgumentError(why.ok() ? std::string("the line is not a JSON object")
                                             : StrCat("the line is ", MessageOf(why)));
}

}  // namespace varve::cli
