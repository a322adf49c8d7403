// Adds to an error the sentence that says how to go on.
#ifndef VARVE_COMMON_BASE_ADVICE_H_
#define VARVE_COMMON_BASE_ADVICE_H_

#include <string_view>

#include "common/base/error_detail.h"

namespace varve {

inline absl::Status WithAdvice(absl::Status why, std::string_view advice) {
  SetErrorDetail("advice", advice, &why);
  return why;
}

}  // namespace varve

#endif  // VARVE_COMMON_BASE_ADVICE_H_
