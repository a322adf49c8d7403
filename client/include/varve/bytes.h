// The types of a record's fields. They read like std::string_view, and keep their bytes alive.
//
// The bytes never change, so copies share them, also between threads.
#ifndef VARVE_BYTES_H_
#define VARVE_BYTES_H_

#include <atomic>
#include <compare>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "varve/api.h"

#ifdef __cpp_lib_format
#include <format>
#endif

namespace varve {
inline namespace v0 {

class RecordsAccess;

namespace header_internals {

// The beginning of a block of memory that fields point into.
struct BytesOwner {
  void (*const destroy)(BytesOwner*);
  std::atomic<size_t> references{1};
};

// A reference to a BytesOwner, or to none. The fields within a Records object have uncounted
// references, because that object keeps their owner. A copy is always counted.
class OwnerRef {
 public:
  OwnerRef() = default;
  static OwnerRef Adopt(BytesOwner* owner) { return OwnerRef(owner, kCounted); }
  static OwnerRef Uncounted(BytesOwner* owner) { return OwnerRef(owner, 0); }
  OwnerRef(const OwnerRef& other) noexcept {
    if (!other) return;
    other.get()->references.fetch_add(1, std::memory_order_relaxed);
    bits_ = other.bits_ | kCounted;
  }
  OwnerRef(OwnerRef&& other) noexcept : bits_(std::exchange(other.bits_, 0)) {}
  OwnerRef& operator=(OwnerRef other) noexcept {
    std::swap(bits_, other.bits_);
    return *this;
  }
  ~OwnerRef() {
    if ((bits_ & kCounted) == 0) return;
    BytesOwner* owner = get();
    if (unique() || owner->references.fetch_sub(1, std::memory_order_acq_rel) == 1)
      owner->destroy(owner);
  }

  explicit operator bool() const { return bits_ != 0; }
  [[nodiscard]] BytesOwner* get() const { return reinterpret_cast<BytesOwner*>(bits_ & ~kCounted); }
  [[nodiscard]] bool unique() const {
    return (bits_ & kCounted) != 0 && get()->references.load(std::memory_order_acquire) == 1;
  }

 private:
  static constexpr uintptr_t kCounted = 1;
  OwnerRef(BytesOwner* owner, uintptr_t flag) : bits_(reinterpret_cast<uintptr_t>(owner) | flag) {}
  uintptr_t bits_ = 0;
};

template <class T>
concept Text = std::is_convertible_v<const T&, std::string_view>;

}  // namespace header_internals

// What `*`, value(), value_or() and substr() of a field return. It shares the field's bytes, so an
// `auto` variable or a lambda's capture may outlive the record. If it is made from other text, as
// in `value_or(fallback)`, it only points there, unless that text is a temporary string.
class SharedView : public std::string_view {
 public:
  SharedView() = default;
  template <header_internals::Text T>
  requires(!std::is_base_of_v<SharedView, T>)
      SharedView(const T& text)  // NOLINT(google-explicit-constructor)
      : std::string_view(text) {}
  SharedView(std::string&& text) : std::string_view(text) { CopyBytes(); }  // NOLINT: converts
  // There is no move, so that `std::move(*record.value)` takes nothing from the record.
  SharedView(const SharedView&) = default;
  SharedView& operator=(const SharedView& other) {
    if (this == &other) return *this;
    SharedView kept(other);
    if (!kept.owner_ && kept.data() != nullptr) kept.CopyBytes();
    std::string_view::operator=(kept);
    owner_ = std::move(kept.owner_);
    return *this;
  }
  // Shares a part of its own bytes, and copies any other text.
  template <header_internals::Text T>
  requires(!std::is_base_of_v<SharedView, T>) SharedView& operator=(const T& other) {
    const std::string_view text = other;
    const bool shared = Contains(text);
    std::string_view::operator=(text);
    if (!shared) CopyBytes();
    return *this;
  }

  [[nodiscard]] SharedView substr(size_t first = 0, size_t count = npos) const {
    return {std::string_view::substr(first, count), owner_};
  }
  void swap(SharedView& other) noexcept { std::swap(*this, other); }

 private:
  friend class OwnedBytes;
  friend class RecordsAccess;
  SharedView(std::string_view bytes, header_internals::OwnerRef owner)
      : std::string_view(bytes), owner_(std::move(owner)) {}
  [[nodiscard]] bool Contains(std::string_view text) const {
    const auto distance =
        reinterpret_cast<uintptr_t>(text.data()) - reinterpret_cast<uintptr_t>(data());
    return distance < size() && text.size() <= size() - distance;
  }
  // Replaces the bytes with a copy. After that, data() is not null.
  VARVE_API void CopyBytes();

  header_internals::OwnerRef owner_;
};

// A field that is always present. It copies the text that it is given, or shares that of a field.
class OwnedBytes : public SharedView {
 public:
  OwnedBytes() = default;
  template <header_internals::Text T>
  OwnedBytes(const T& text) : SharedView(text, OwnerOf(text)) {  // NOLINT: converts
    if (!owner_) CopyBytes();
  }
  OwnedBytes(const char* data, size_t size) : OwnedBytes(std::string_view(data, size)) {}
  OwnedBytes(const OwnedBytes& other) : SharedView(other, other.owner_) {
    if (!owner_ && data() != nullptr) CopyBytes();
  }
  OwnedBytes(OwnedBytes&& other) noexcept
      : SharedView(std::exchange(other.view(), {}), std::move(other.owner_)) {}
  OwnedBytes& operator=(OwnedBytes other) noexcept {
    view() = other;
    owner_ = std::move(other.owner_);
    return *this;
  }

 private:
  friend class OptionalBytes;
  friend class RecordsAccess;
  OwnedBytes(std::string_view bytes, header_internals::OwnerRef owner)
      : SharedView(bytes, std::move(owner)) {}
  std::string_view& view() { return *this; }
  template <class T>
  static header_internals::OwnerRef OwnerOf(const T& text) {
    if constexpr (std::is_base_of_v<SharedView, T>) return text.owner_;
    return {};
  }
};

// A field that may be absent. It is used like a std::optional, and converts to and from one.
class OptionalBytes {
  using View = std::optional<std::string_view>;
  using String = std::optional<std::string>;

 public:
  using value_type = SharedView;

  // NOLINTBEGIN(google-explicit-constructor)
  OptionalBytes() = default;
  OptionalBytes(std::nullopt_t) {}
  OptionalBytes(std::string_view text) : bytes_(text) {}
  template <header_internals::Text T>
  OptionalBytes(const T& text) : bytes_(Present(text)) {}
  template <header_internals::Text T>
  OptionalBytes(const std::optional<T>& text) : bytes_(text ? Present(*text) : OwnedBytes()) {}
  OptionalBytes(const char* data, size_t size) : bytes_(data, size) {}
  operator View() const { return has_value() ? View(bytes_) : std::nullopt; }
  operator String() const { return has_value() ? String(bytes_) : std::nullopt; }
  // NOLINTEND(google-explicit-constructor)

  [[nodiscard]] bool has_value() const { return bytes_.data() != nullptr; }
  explicit operator bool() const { return has_value(); }
  // An absent field reads as empty. The result is not const, because `?:` cannot combine a const
  // object with one of its base class, as in `key ? *key : std::string_view()`.
  SharedView& operator*() const { return bytes_; }
  const SharedView* operator->() const { return &bytes_; }
  // Throws std::bad_optional_access if the field is absent.
  [[nodiscard]] SharedView& value() const {
    static_cast<void>(AsView().value());
    return bytes_;
  }
  [[nodiscard]] SharedView value_or(const SharedView& fallback) const {
    return has_value() ? **this : fallback;
  }
  void reset() { bytes_ = {}; }
  template <class... Arguments>
  void emplace(const Arguments&... arguments) {
    bytes_ = Present(std::string_view(arguments...));
  }

  template <std::convertible_to<View> T>
  friend bool operator==(const OptionalBytes& a, const T& b) {
    return a.AsView() == ViewOf(b);
  }
  template <std::convertible_to<View> T>
  friend std::strong_ordering operator<=>(const OptionalBytes& a, const T& b) {
    return a.AsView() <=> ViewOf(b);
  }
  // Without these, std::optional would compare this field as a value that is always present.
  friend bool operator==(const OptionalBytes& a, const View& b) { return a.AsView() == b; }
  friend bool operator==(const OptionalBytes& a, const String& b) { return a.AsView() == b; }
  friend std::strong_ordering operator<=>(const OptionalBytes& a, const View& b) {
    return a.AsView() <=> b;
  }
  friend std::strong_ordering operator<=>(const OptionalBytes& a, const String& b) {
    return a.AsView() <=> ViewOf(b);
  }

 private:
  friend class RecordsAccess;
  OptionalBytes(std::string_view bytes, header_internals::OwnerRef owner)
      : bytes_(bytes, std::move(owner)) {}
  [[nodiscard]] View AsView() const { return ViewOf(*this); }
  static View ViewOf(View view) { return view; }
  template <class T>
  static OwnedBytes Present(const T& text) {
    if constexpr (std::is_same_v<T, OwnedBytes>) return static_cast<const SharedView&>(text);
    return text;
  }

  mutable OwnedBytes bytes_;  // Its data() is null if the field is absent.
};

}  // namespace v0
}  // namespace varve

template <>
struct std::hash<varve::SharedView> : std::hash<std::string_view> {};
template <>
struct std::hash<varve::OwnedBytes> : std::hash<std::string_view> {};
template <>
struct std::hash<varve::OptionalBytes> : std::hash<std::optional<std::string_view>> {};
#ifdef __cpp_lib_format
template <>
struct std::formatter<varve::SharedView> : std::formatter<std::string_view> {};
template <>
struct std::formatter<varve::OwnedBytes> : std::formatter<std::string_view> {};
#endif

#endif  // VARVE_BYTES_H_
