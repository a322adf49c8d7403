// Takes away other users' access to what an earlier release, a copy or an operator has created.
// New files are private from the start. These functions block, and log what they cannot change.
#ifndef VARVE_SERVER_PROCESS_PRIVATE_FILES_H_
#define VARVE_SERVER_PROCESS_PRIVATE_FILES_H_

#include <string>

namespace varve::server {

void MakeDataDirectoryPrivate(const std::string& path);
// Changes only varve's own folders, because a store's directory may serve other programs too.
void MakeStorePrivate(const std::string& root);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_PRIVATE_FILES_H_
