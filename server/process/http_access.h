// Who may fetch which page of the HTTP listener.
#ifndef VARVE_SERVER_PROCESS_HTTP_ACCESS_H_
#define VARVE_SERVER_PROCESS_HTTP_ACCESS_H_

#include <memory>

#include "server/config/config.h"
#include "server/listeners/console/console.h"
#include "server/listeners/http/http_server.h"
#include "server/process/admin_pages.h"

namespace varve::server {

// It refuses a page that has no row in its table of rights, also with authentication off, so that
// the first test of a new page fails. `view` must outlive the result.
HttpAccessCheck MakeHttpAccessCheck(const Config& config, const AdminView& view);
// A console whose API has its rows in the same table. `view` and `calls` must outlive it.
std::unique_ptr<Console> MakeConsole(const Config& config, const AdminView& view,
                                     BrokerCalls& calls);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_HTTP_ACCESS_H_
