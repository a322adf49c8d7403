// Borrowed<View>: a view that makes the compiler warn when a temporary is assigned to it.
#ifndef VARVE_BORROWED_H_
#define VARVE_BORROWED_H_

#include <array>
#include <compare>
#include <concepts>
#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>
#include <version>

// With 0, Borrowed<View> is View itself. Use one value for all source files of a program.
#ifndef VARVE_VIEW_CHECKS
#define VARVE_VIEW_CHECKS 1
#endif

#if __has_cpp_attribute(clang::lifetimebound)
#define VARVE_LIFETIME_BOUND [[clang::lifetimebound]]
#else
#define VARVE_LIFETIME_BOUND
#endif

namespace varve {
inline namespace v0 {

class OwnedHeaders;

#if VARVE_VIEW_CHECKS == 0
template <class View>
using Borrowed = View;
#else
namespace view_checks {

template <class T>
inline constexpr bool kOwner = std::is_same_v<T, OwnedHeaders>;
template <class Traits, class Allocator>
inline constexpr bool kOwner<std::basic_string<char, Traits, Allocator>> = true;
template <class T, class Allocator>
inline constexpr bool kOwner<std::vector<T, Allocator>> = true;
template <class T, size_t N>
inline constexpr bool kOwner<std::array<T, N>> = N > 0;
template <class T>
inline constexpr bool kOwner<std::optional<T>> = kOwner<T>;

// T is deduced from a forwarding reference, so it is a reference type for an lvalue.
template <class T>
concept Temporary = kOwner<std::remove_const_t<T>>;

// It has the layout and the operations of View: an optional string_view or a span.
template <class View>
struct Borrowed : View {
  using View::View;
  Borrowed() = default;

  // clang-format off
  // NOLINTBEGIN(google-explicit-constructor,bugprone-forwarding-reference-overload)
  template <class T = std::string_view>  // The default type serves `{data, size}`.
    requires(!std::is_same_v<std::remove_cvref_t<T>, Borrowed> && !Temporary<T> &&
             std::is_convertible_v<T, View>)
  constexpr Borrowed(T&& from) noexcept(std::is_nothrow_convertible_v<T, View>)
      : View(Convert(std::forward<T>(from))) {}

  // A temporary is correct within the call of Send. Only Clang can tell that from a variable.
  template <class T>
    requires(Temporary<T> && std::is_convertible_v<T, View>)
  constexpr Borrowed(T&& from VARVE_LIFETIME_BOUND) noexcept
      : View(Convert(std::forward<T>(from))) {}
  // NOLINTEND(google-explicit-constructor,bugprone-forwarding-reference-overload)

  template <class T = std::string_view>
    requires(!Temporary<T> && std::is_assignable_v<View&, T>)
  constexpr Borrowed& operator=(T&& from) noexcept(std::is_nothrow_assignable_v<View&, T>) {
    View::operator=(std::forward<T>(from));
    return *this;
  }

  template <class T>
    requires(Temporary<T> && std::is_assignable_v<View&, T>)
  [[deprecated("this field is a view and takes no ownership, so a temporary leaves it dangling; "
               "assign a variable, or use varve::OwnedRecord")]]
  constexpr Borrowed& operator=(T&& from) noexcept {
    View::operator=(std::forward<T>(from));
    return *this;
  }
  // clang-format on

 private:
  static constexpr View Convert(View view) { return view; }
};

// The operators of std::optional would take a derived class for a value, so that two absent fields
// would differ.
#define VARVE_COMPARE_OPTIONALS(op)                                                            \
  template <class T, class U>                                                                  \
  constexpr auto operator op(const Borrowed<std::optional<T>>& a, const std::optional<U>& b) { \
    return static_cast<const std::optional<T>&>(a) op b;                                       \
  }                                                                                            \
  template <class T, class U>                                                                  \
  constexpr auto operator op(const std::optional<T>& a, const Borrowed<std::optional<U>>& b) { \
    return a op static_cast<const std::optional<U>&>(b);                                       \
  }                                                                                            \
  template <class T>                                                                           \
  constexpr auto operator op(const Borrowed<std::optional<T>>& a,                              \
                             const Borrowed<std::optional<T>>& b) {                            \
    return static_cast<const std::optional<T>&>(a) op b;                                       \
  }
VARVE_COMPARE_OPTIONALS(==)
VARVE_COMPARE_OPTIONALS(!=)
VARVE_COMPARE_OPTIONALS(<)
VARVE_COMPARE_OPTIONALS(<=)
VARVE_COMPARE_OPTIONALS(>)
VARVE_COMPARE_OPTIONALS(>=)
VARVE_COMPARE_OPTIONALS(<=>)
#undef VARVE_COMPARE_OPTIONALS

}  // namespace view_checks

using view_checks::Borrowed;
#endif

}  // namespace v0
}  // namespace varve

#if VARVE_VIEW_CHECKS != 0
template <class View>
struct std::hash<varve::Borrowed<View>> : std::hash<View> {};
template <class View>
inline constexpr bool std::ranges::enable_borrowed_range<varve::Borrowed<View>> =
    std::ranges::enable_borrowed_range<View>;
template <class View>
inline constexpr bool std::ranges::enable_view<varve::Borrowed<View>> =
    std::ranges::enable_view<View>;
// Without this, the constraint of optional's <=> depends on itself for a derived class (LWG 3746).
#if defined(__GLIBCXX__) && _GLIBCXX_RELEASE <= 14 && \
    (_GLIBCXX_RELEASE >= 12 || (_GLIBCXX_RELEASE == 11 && __GLIBCXX__ >= 20230528))
template <class T>
inline constexpr bool std::__is_optional_v<varve::Borrowed<std::optional<T>>> = true;
#endif
#endif

#endif  // VARVE_BORROWED_H_
