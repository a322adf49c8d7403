// Marks what libvarve.so exports. Everything else in the library is hidden.
#ifndef VARVE_API_H_
#define VARVE_API_H_

#include <version>

#define VARVE_API __attribute__((visibility("default")))

// libc++, libstdc++, its debug mode and its old string ABI lay out their types differently. This
// tag on the functions that a program calls first makes a mixed link fail, with the cause in the
// name of the missing symbol.
#ifdef _LIBCPP_VERSION
#define VARVE_ENTRY_POINT __attribute__((abi_tag("needs_a_libvarve_that_is_built_with_libcxx")))
#elif defined(_GLIBCXX_DEBUG)
#define VARVE_ENTRY_POINT \
  __attribute__((abi_tag("needs_a_libvarve_that_is_built_with_GLIBCXX_DEBUG")))
#elif defined(_GLIBCXX_USE_CXX11_ABI) && !_GLIBCXX_USE_CXX11_ABI
#define VARVE_ENTRY_POINT \
  __attribute__((abi_tag("needs_a_libvarve_that_is_built_with_GLIBCXX_USE_CXX11_ABI_0")))
#else
#define VARVE_ENTRY_POINT
#endif

// What the compiler does when a program ignores a Status or a Result:
//   0  nothing
//   1  it warns, and -Werror does not turn the warning into an error. The compiler has one switch
//      for all ignored results, so this also holds for other libraries in the same source file.
//   2  it warns, and -Werror applies
#ifndef VARVE_STATUS_CHECKS
#define VARVE_STATUS_CHECKS 1
#endif
#if VARVE_STATUS_CHECKS == 0
#define VARVE_NODISCARD
#else
#define VARVE_NODISCARD nodiscard
#endif

#endif  // VARVE_API_H_
