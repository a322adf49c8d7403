# varve_build_commit: the commit that --version prints. It is looked up at every build, and compiled again only
# when it has changed. A tree without git history takes it from the environment variable VARVE_COMMIT, and its time
# from SOURCE_DATE_EPOCH.
if(NOT CMAKE_SCRIPT_MODE_FILE)
  set(commit_source ${PROJECT_BINARY_DIR}/generated/build_commit.cc)
  add_custom_target(varve_find_commit BYPRODUCTS ${commit_source}
    COMMAND ${CMAKE_COMMAND} -DOUTPUT=${commit_source} -P ${CMAKE_CURRENT_LIST_FILE}
    WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} COMMENT "Looking up the commit" VERBATIM)
  add_library(varve_build_commit STATIC EXCLUDE_FROM_ALL ${commit_source})
  target_include_directories(varve_build_commit PUBLIC ${PROJECT_SOURCE_DIR})
  add_dependencies(varve_build_commit varve_find_commit)
  return()
endif()

set(commit "$ENV{VARVE_COMMIT}")
if(NOT commit AND EXISTS ${CMAKE_SOURCE_DIR}/.git)
  execute_process(COMMAND git describe --always --abbrev=10 --exclude=* --dirty=-modified
    OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(NOT commit)
  set(commit unknown)
elseif(NOT commit MATCHES "^[0-9a-fA-F]+(-modified)?$")
  message(FATAL_ERROR "VARVE_COMMIT must be the hash of a commit, not '${commit}'")
endif()
set(seconds "$ENV{SOURCE_DATE_EPOCH}")
if(NOT seconds AND EXISTS ${CMAKE_SOURCE_DIR}/.git)
  execute_process(COMMAND git log -1 --no-show-signature --format=%ct
    OUTPUT_VARIABLE seconds OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(NOT seconds MATCHES "^[1-9][0-9]*$")
  set(seconds 0)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} CONTENT [[
#include "common/base/build_commit.h"

const char* varve::BuildCommit() { return "${commit}"; }
int64_t varve::BuildCommitSeconds() { return ${seconds}; }
]])
