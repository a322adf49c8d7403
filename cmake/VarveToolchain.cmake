# Language level, warnings, build types, sanitizers, ccache and a fast linker where present.
set(CMAKE_CXX_STANDARD 20)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
set(CMAKE_CXX_VISIBILITY_PRESET default)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(VARVE_WERROR OFF CACHE STRING "Whether warnings are errors: ON, OFF, or AUTO for only the compilers of Debian 12 and 13")
if(VARVE_WERROR STREQUAL "AUTO" AND NOT "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION}" MATCHES "^Clang (14|19)\\.")
  set(VARVE_WERROR OFF)  # Another version has warnings of its own, which must not fail a newcomer's tests.
endif()

if(NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "" FORCE)
endif()
# Dev: fast to compile, assertions on. Quick is the same without debug information, and serves both the quickstart and
# the tests, so that they share objects. Release keeps VARVE_CHECK (it is not assert()).
set(CMAKE_CXX_FLAGS_DEV "-O1 -g1")
set(CMAKE_CXX_FLAGS_QUICK "-O1")
if(VARVE_UNOPTIMISED)
  set(CMAKE_CXX_FLAGS_QUICK "-O0")
  set(CMAKE_CXX_FLAGS_DEV "-O0 -g1")
endif()
set(CMAKE_CXX_FLAGS_RELEASE "-O2 -g1 -DNDEBUG")

add_compile_options(-pthread -Wall -Wextra -Wshadow=local -Wnon-virtual-dtor -Woverloaded-virtual -Wno-unused-parameter
  -Wundef -Wno-missing-field-initializers)
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-Wno-maybe-uninitialized)  # false alarms on StatusOr and variant at -O1
  # In a unity build, GCC 12 warns about each coroutine that holds a lambda or a type of an unnamed namespace.
  add_compile_options(-Wno-subobject-linkage)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "Clang")
  add_compile_options(-Wno-unknown-warning-option)
endif()
if(VARVE_SANITIZE)
  add_compile_options(-fsanitize=${VARVE_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
  add_link_options(-fsanitize=${VARVE_SANITIZE})
  # Under a sanitizer, gRPC's headers would change the layout of types that they share with the installed library.
  add_compile_definitions(GRPC_ASAN_SUPPRESSED GRPC_TSAN_SUPPRESSED)
  if(VARVE_SANITIZE MATCHES address)
    # AddressSanitizer does not see an index beyond a view into a larger buffer.
    add_compile_definitions(_GLIBCXX_ASSERTIONS)
  endif()
  if(VARVE_SANITIZE MATCHES undefined)
    # A third of the compiler's time, for what AddressSanitizer stops at as well.
    add_compile_options(-fno-sanitize=null,object-size,vptr)
    # This check compares the addresses of type information, of which libvarve.so has its own hidden copy.
    add_compile_options($<$<CXX_COMPILER_ID:Clang>:-fno-sanitize=function>)
  endif()
endif()

set(needs_werror_flag ${VARVE_WERROR})
option(VARVE_SHARE_OBJECTS "Compile through cmake/compiler-launcher and ccache, as the presets do" OFF)
find_program(VARVE_CCACHE ccache)
if(VARVE_SHARE_OBJECTS AND VARVE_CCACHE AND NOT CMAKE_CXX_COMPILER_LAUNCHER)
  set(CMAKE_CXX_COMPILER_LAUNCHER ${CMAKE_CURRENT_LIST_DIR}/compiler-launcher ${CMAKE_SOURCE_DIR})
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_compile_options(-fpch-preprocess)
  else()
    # Without this, a cached header is refused once a package upgrade has touched what it includes.
    add_compile_options("SHELL:-Xclang -fno-pch-timestamp")
    if(VARVE_WERROR)
      list(APPEND CMAKE_CXX_COMPILER_LAUNCHER --fail-on-warnings)
      set(needs_werror_flag OFF)
    endif()
  endif()
  list(APPEND CMAKE_CXX_COMPILER_LAUNCHER ${VARVE_CCACHE})
endif()
if(needs_werror_flag)
  add_compile_options(-Werror -Wno-error=invalid-pch)  # a target with other flags just compiles slower
  add_compile_options(-Wno-error=deprecated-declarations)  # as in compiler-launcher
endif()
find_program(VARVE_MOLD mold)
if(VARVE_MOLD)
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    add_link_options(-fuse-ld=mold)
  else()
    add_link_options(--ld-path=${VARVE_MOLD})
  endif()
  # The linker keeps the first copy of a template function. Libraries come first, which mold allows, so that
  # optimised libraries do not end up with the copies of an unoptimised test.
  set(CMAKE_CXX_LINK_EXECUTABLE
    "<CMAKE_CXX_COMPILER> <FLAGS> <CMAKE_CXX_LINK_FLAGS> <LINK_FLAGS> <LINK_LIBRARIES> <OBJECTS> -o <TARGET>")
endif()
# A debugger finds the debug file of a released program by its build id.
add_link_options(-Wl,--as-needed -Wl,--build-id)

# Most of a file's cost is code that its neighbours generate too. Not for what protoc writes: its
# files share names.
if(VARVE_UNITY)
  set(CMAKE_UNITY_BUILD ON)
endif()
