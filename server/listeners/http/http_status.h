// The HTTP status of an error.
#ifndef VARVE_SERVER_LISTENERS_HTTP_HTTP_STATUS_H_
#define VARVE_SERVER_LISTENERS_HTTP_HTTP_STATUS_H_

#include "common/base/error.h"

namespace varve::server {

inline int HttpStatusOf(const absl::Status& status) {
  if (ReasonOf(status) == Reason::LOGIN_THROTTLED) return 429;
  if (ReasonOf(status) == Reason::REQUEST_TOO_LARGE) return 413;
  switch (status.code()) {
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kOutOfRange:
      return 400;
    case absl::StatusCode::kUnauthenticated:
      return 401;
    case absl::StatusCode::kPermissionDenied:
      return 403;
    case absl::StatusCode::kNotFound:
      return 404;
    case absl::StatusCode::kAlreadyExists:
      return 409;
    case absl::StatusCode::kUnknown:  // See ErrorOfUnsafeWrite. Proxies repeat after 409 and 5xx.
      return 422;
    case absl::StatusCode::kInternal:
      return 500;
    default:
      return 503;
  }
}

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_HTTP_STATUS_H_
