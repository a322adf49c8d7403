// The management API's calls take the same way as the console's.
#ifndef VARVE_SERVER_LISTENERS_CONSOLE_MANAGEMENT_BACKEND_H_
#define VARVE_SERVER_LISTENERS_CONSOLE_MANAGEMENT_BACKEND_H_

#include <memory>

#include "server/listeners/console/console_router.h"
#include "server/listeners/management/management_api.h"

namespace varve::server {

// `router` must outlive every use of the result. What it holds counts for `client`.
std::shared_ptr<management::Backend> NewManagementBackend(ConsoleRouter& router,
                                                          RequestContext caller, ClientRef client,
                                                          const HttpRequest& request);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_CONSOLE_MANAGEMENT_BACKEND_H_
