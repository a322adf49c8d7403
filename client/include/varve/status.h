// Status and Result: how every call of the client library reports success or failure.
//
// Values; thread-safe like any value. The library throws no exceptions of its own.
#ifndef VARVE_STATUS_H_
#define VARVE_STATUS_H_

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <iosfwd>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "varve/api.h"

namespace varve {
namespace client {
class StatusAccess;
}
inline namespace v0 {

// Whether a failed request took effect. A retry after kUnknown may do the same thing twice.
enum class RequestOutcome { kNotApplied, kApplied, kUnknown };

// What a Status is made of.
struct StatusParts {
  std::string reason;   // "UNKNOWN_TOPIC": a row of docs/reference/errors.md, stable, for programs
  std::string message;  // what and why, for people
  std::string advice;   // what to do about it
  bool retryable = false;
  RequestOutcome outcome = RequestOutcome::kUnknown;
  // What else the broker said: "topic", "partition", "leader_address", "log_start", "log_end", ...
  std::vector<std::pair<std::string, std::string>> details;
};

// Success, or a reason with its explanation. Cheap to copy.
class [[gnu::visibility("default"), nodiscard]] Status {
 public:
  Status() = default;  // success
  explicit Status(StatusParts parts);

  [[nodiscard]] bool ok() const {
    if (parts_ == nullptr) return true;
    parts_->examined.store(true, std::memory_order_relaxed);
    return false;
  }
  // Empty on success. The views are valid as long as this Status; a temporary one returns strings.
  [[nodiscard]] std::string_view reason() const&;
  [[nodiscard]] std::string_view message() const&;
  [[nodiscard]] std::string_view advice() const&;
  [[nodiscard]] std::string reason() const&& { return std::string(reason()); }
  [[nodiscard]] std::string message() const&& { return std::string(message()); }
  [[nodiscard]] std::string advice() const&& { return std::string(advice()); }
  // Whether the same request may succeed later. False on success.
  [[nodiscard]] bool retryable() const;
  // kApplied on success.
  [[nodiscard]] RequestOutcome outcome() const;
  // The detail of that name; empty when there is none.
  [[nodiscard]] std::string_view Detail(std::string_view name) const&;
  [[nodiscard]] std::string Detail(std::string_view name) const&& {
    return std::string(Detail(name));
  }
  // A copy of all of the above, from which to make a changed error.
  [[nodiscard]] StatusParts parts() const;
  // "OK", or "REASON: message (advice)".
  [[nodiscard]] std::string ToString() const;

 private:
  friend class client::StatusAccess;
  template <class T>
  friend class Result;
  struct Shared : StatusParts {
    explicit Shared(StatusParts parts) : StatusParts(std::move(parts)) {}
    // A consumer commits past a refused Send only if the program has looked at its result.
    mutable std::atomic<bool> examined{false};
  };
  static const Status& Ok();
  // The conversion to this type makes operator<< a worse match than one that the program defines.
  struct Printed {
    template <class S, std::enable_if_t<std::is_convertible_v<const S*, const Status*>, int> = 0>
    Printed(const S& printed) : status(printed) {}  // NOLINT: converts
    const Status& status;
  };
  // `stream << status` writes ToString().
  template <class Traits>
  friend std::basic_ostream<char, Traits>& operator<<(std::basic_ostream<char, Traits>& stream,
                                                      Printed printed) {
    return stream << std::string_view(printed.status.ToString());
  }

  std::shared_ptr<const Shared> parts_;
};

class Records;

namespace header_internals {

// Only argument-dependent lookup finds the function, so this holds for the types of this library.
template <class T>
concept OfThisLibrary = requires(const T* value) {
  RecognizeVarveType(value);
};

// Whether T is the library's data, which a loop may run over and which is safe to duplicate.
template <class T>
inline constexpr bool kIsData = std::is_same_v<T, Records>;
template <OfThisLibrary T>
requires std::is_aggregate_v<T>
inline constexpr bool kIsData<T> = std::is_copy_constructible_v<T> &&
                                   std::is_move_assignable_v<T> && !std::is_trivially_copyable_v<T>;
template <class T>
inline constexpr bool kIsData<std::vector<T>> =
    kIsData<T> || std::is_trivially_copy_constructible_v<T> || std::is_same_v<T, Status> ||
    std::is_same_v<T, std::string>;
template <class T>
inline constexpr bool kIsData<std::optional<T>> = kIsData<T>;
template <class T>
concept Data = kIsData<T>;

// Whether T is a list, or a struct with a list among its members. The compiler finds that member by
// trying initialisers: any values for the members before it, and then one that only a list takes.
template <class T>
constexpr bool HasList();
struct AnyMember {
  template <class T>
  operator T() const;  // NOLINT: converts
};
struct ListMember {
  template <class T>
  requires(HasList<T>()) operator T() const;  // NOLINT: converts
};
template <class T, class... Before>
constexpr bool HasListAfter() {
  if constexpr (requires { T{Before{}..., ListMember{}}; }) {
    return true;
  } else if constexpr (requires { T{Before{}..., AnyMember{}}; }) {
    return HasListAfter<T, Before..., AnyMember>();
  }
  return false;
}
template <class T>
constexpr bool HasList() {
  if constexpr (std::is_aggregate_v<T> && kIsData<T>) {
    return HasListAfter<T>();
  } else if constexpr (std::is_aggregate_v<T>) {
    return !std::is_trivially_copyable_v<T>;  // A program's struct, such as a ledger's state, may.
  } else {
    return !std::is_convertible_v<T, std::string_view> && requires(T & list) { list.begin(); };
  }
}
template <class T>
concept StructWithList = std::is_aggregate_v<T> && kIsData<T> && HasList<T>();

// The duplicate shares the bytes.
VARVE_API Records Duplicate(const Records& records);
template <class T>
T Duplicate(const T& value) {
  return value;
}

}  // namespace header_internals

void RecognizeVarveType(const volatile void*);  // never called

// A value, or why there is none.
template <class T>
class [[nodiscard]] Result {
 public:
  Result(T value) : state_(std::in_place_index<1>, std::move(value)) {}        // NOLINT: converts
  Result(Status status) : state_(std::in_place_index<0>, std::move(status)) {  // NOLINT: converts
    if (std::get<0>(state_).parts_ == nullptr) Die("a Result without value needs an error");
  }

  // Asking the error counts as examining it.
  [[nodiscard]] bool ok() const { return state_.index() == 1 || std::get<0>(state_).ok(); }
  [[nodiscard]] const Status& status() const& { return ok() ? Status::Ok() : std::get<0>(state_); }
  [[nodiscard]] Status status() const&& { return status(); }
  // Precondition: ok(). Prints the error and aborts otherwise.
  T& value() & { return *Checked(); }
  const T& value() const& { return *const_cast<Result*>(this)->Checked(); }
  T value() && requires(!header_internals::Data<T>) { return std::move(*Checked()); }
  T& operator*() & { return value(); }
  const T& operator*() const& { return value(); }
  T operator*() && requires(!header_internals::Data<T>) { return std::move(*Checked()); }
  T* operator->() & { return &value(); }
  const T* operator->() const& { return &value(); }
  T* operator->() && requires(!header_internals::StructWithList<T>) { return &value(); }
  // A loop over `admin.GetTopic(name)->partitions` would outlive the list that it reads.
  T* operator->() const&& requires header_internals::StructWithList<T>
  = delete;  // Use value().

  // A temporary Result returns by value, so that a reference to `*Client::Create()`, or a loop over
  // `*admin.ListTopics()`, keeps that alive. Of Records, vectors and the library's structs it keeps
  // a copy, in case the program uses it again. `std::move(*result)` makes no copy.
  template <header_internals::Data U = T>
  U value() && {
    return std::exchange(value(), header_internals::Duplicate(value()));
  }
  template <header_internals::Data U = T>
  U value() const&& {
    return header_internals::Duplicate(value());
  }
  template <header_internals::Data U = T>
  U operator*() && {
    return std::move(*this).value();
  }
  template <header_internals::Data U = T>
  U operator*() const&& {
    return std::move(*this).value();
  }

 private:
  [[noreturn]] static void Die(const char* what) {
    std::fprintf(stderr, "varve::Result: %s\n", what);
    std::abort();
  }
  T* Checked() {
    if (!ok()) Die(std::get<0>(state_).ToString().c_str());
    return &std::get<1>(state_);
  }
  std::variant<Status, T> state_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_STATUS_H_
