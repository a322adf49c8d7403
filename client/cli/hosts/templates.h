// The files of deploy/ that the command line contains. cmake/EmbedTemplates.cmake defines them.
#ifndef VARVE_CLIENT_CLI_HOSTS_TEMPLATES_H_
#define VARVE_CLIENT_CLI_HOSTS_TEMPLATES_H_

namespace varve::cli::templates {

// Each has its file's name, with underscores for dots and hyphens.
extern const char alerts_yml[];
extern const char install_broker_sh[];
extern const char install_common_sh[];
extern const char install_prometheus_sh[];
extern const char prometheus_yml[];
extern const char varve_sysusers[];
extern const char varve_tmpfiles[];
extern const char varved_service_in[];

}  // namespace varve::cli::templates

#endif  // VARVE_CLIENT_CLI_HOSTS_TEMPLATES_H_
