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

#endif  // VARVE_API_H_
