// Can make the compiler warn when a temporary string is assigned to a record's key or value.
#ifndef VARVE_VIEW_CHECKS_H_
#define VARVE_VIEW_CHECKS_H_

#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#if __has_cpp_attribute(clang::lifetimebound)
#define VARVE_LIFETIME_BOUND [[clang::lifetimebound]]
#else
#define VARVE_LIFETIME_BOUND
#endif

// Programs depend on the exact type of these fields, std::optional<std::string_view>, so a wrapper
// would break them. The explicit instantiations below add an attribute to the library's own
// assignments. The standard does not provide for that, so they are limited to known releases of
// libstdc++.
//
// Define VARVE_VIEW_CHECKS as 1 to get them. They are off by default, because they also warn of
// correct code: of any std::optional<std::string_view> that is used before the temporary ends.
#ifndef VARVE_VIEW_CHECKS
#define VARVE_VIEW_CHECKS 0
#endif

#if VARVE_VIEW_CHECKS && defined(_GLIBCXX_RELEASE) && _GLIBCXX_RELEASE >= 12 && \
    _GLIBCXX_RELEASE <= 15
#define VARVE_WARN_OF_TEMPORARY(Argument)                                                \
  template __attribute__((deprecated(                                                    \
      "this is a view and takes no ownership, so a temporary leaves it dangling; "       \
      "assign a variable, or use varve::OwnedRecord"))) std::optional<std::string_view>& \
  std::optional<std::string_view>::operator=(Argument)
VARVE_WARN_OF_TEMPORARY(std::string&&);
VARVE_WARN_OF_TEMPORARY(const std::string&&);
VARVE_WARN_OF_TEMPORARY(std::optional<std::string>&&);
#undef VARVE_WARN_OF_TEMPORARY
#endif

#endif  // VARVE_VIEW_CHECKS_H_
