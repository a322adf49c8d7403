// Reads and writes the primitive fields of AMQP 0-9-1. A std::string_view is a short string, and
// consecutive bools share an octet.
#ifndef VARVE_COMMON_AMQP_FIELD_IO_H_
#define VARVE_COMMON_AMQP_FIELD_IO_H_

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/bytes.h"

namespace varve::amqp {

inline constexpr size_t kMaxShortString = 255;

struct LongString {
  std::string_view bytes;
};
// The encoded entries of a field table, without the length in front.
struct TableBytes {
  std::string_view bytes;
};

// Reads fields from untrusted bytes without allocating. A read beyond the end yields an empty
// field and makes done() false for good, so the caller checks once.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes) : rest_(bytes) {}

  void operator()(auto&... fields) { (Read(fields), ...); }
  template <class Field>
  Field Next() {
    Field field{};
    Read(field);
    return field;
  }
  [[nodiscard]] bool has_more() const { return !truncated_ && !rest_.empty(); }
  // Whether the fields read so far took exactly the input.
  [[nodiscard]] bool done() const { return !truncated_ && rest_.empty(); }

 private:
  std::string_view Take(size_t bytes) {
    next_bit_ = 0;
    if (bytes > rest_.size()) {
      truncated_ = true;
      return {};
    }
    const std::string_view taken = rest_.substr(0, bytes);
    rest_.remove_prefix(bytes);
    return taken;
  }
  template <class Int>
  Int TakeInt() {
    const std::string_view bytes = Take(sizeof(Int));
    return bytes.empty() ? Int{0} : LoadBig<Int>(bytes.data());
  }

  template <std::unsigned_integral Int>
  void Read(Int& field) {
    field = TakeInt<Int>();
  }
  void Read(bool& field) {
    if (next_bit_ == 0) {
      bits_ = TakeInt<uint8_t>();
      next_bit_ = 1;
    }
    field = (bits_ & next_bit_) != 0;
    next_bit_ <<= 1;
  }
  void Read(std::string_view& field) { field = Take(TakeInt<uint8_t>()); }
  void Read(LongString& field) { field.bytes = Take(TakeInt<uint32_t>()); }
  void Read(TableBytes& field) { field.bytes = Take(TakeInt<uint32_t>()); }

  std::string_view rest_;
  uint8_t bits_ = 0;
  uint8_t next_bit_ = 0;  // A mask within bits_, or 0 if the next bool starts an octet.
  bool truncated_ = false;
};

// Appends fields to a string. A short string is cut to 255 bytes.
class FieldWriter {
 public:
  explicit FieldWriter(std::string& out) : out_(out) {}

  void operator()(const auto&... fields) { (Write(fields), ...); }
  // Writes what `fill` writes, after its length.
  void Sized(const auto& fill) {
    Write(uint32_t{0});
    const size_t start = out_.size();
    fill();
    StoreBig(&out_[start - sizeof(uint32_t)], static_cast<uint32_t>(out_.size() - start));
  }

 private:
  template <std::unsigned_integral Int>
  void Write(Int field) {
    char bytes[sizeof field];
    StoreBig(bytes, field);
    out_.append(bytes, sizeof bytes);
    next_bit_ = 0;
  }
  void Write(bool field) {
    if (next_bit_ == 0) {
      out_.push_back('\0');
      next_bit_ = 1;
    }
    if (field) out_.back() = static_cast<char>(out_.back() | next_bit_);
    next_bit_ <<= 1;
  }
  void Write(std::string_view field) {
    field = field.substr(0, kMaxShortString);
    Write(static_cast<uint8_t>(field.size()));
    out_.append(field);
  }
  void Write(LongString field) {
    Write(static_cast<uint32_t>(field.bytes.size()));
    out_.append(field.bytes);
  }
  void Write(TableBytes field) { Write(LongString{field.bytes}); }

  std::string& out_;
  uint8_t next_bit_ = 0;
};

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_FIELD_IO_H_
