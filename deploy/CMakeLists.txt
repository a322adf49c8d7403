# Installs the operator's files in the component "server"; server/ installs the program itself. The configuration
# is installed only as an example, because an upgrade must not overwrite the one in /etc.
include(GNUInstallDirs)
set(varve_share ${CMAKE_INSTALL_DATADIR}/varve)
install(FILES config/varved.yaml DESTINATION ${varve_share} COMPONENT server)
install(DIRECTORY prometheus grafana DESTINATION ${varve_share} COMPONENT server)
install(PROGRAMS local_cluster.sh DESTINATION ${varve_share} COMPONENT server)
install(DIRECTORY ${CMAKE_SOURCE_DIR}/docs/ DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT server
  FILES_MATCHING PATTERN "*.md" PATTERN "*.svg")
install(FILES ${CMAKE_SOURCE_DIR}/CHANGELOG.md DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT server)
install(FILES systemd/varve.sysusers DESTINATION lib/sysusers.d RENAME varve.conf COMPONENT server)
install(FILES systemd/varve.tmpfiles DESTINATION lib/tmpfiles.d RENAME varve.conf COMPONENT server)
# The unit is generated at install time, because --prefix may differ from the configured prefix.
install(CODE "
  set(bin \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_BINDIR}\")
  set(docs \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_DOCDIR}\")
  set(unit \"\${CMAKE_INSTALL_PREFIX}/lib/systemd/system/varved.service\")
  get_filename_component(place \"\$ENV{DESTDIR}\${unit}\" ABSOLUTE)
  configure_file(\"${CMAKE_CURRENT_SOURCE_DIR}/systemd/varved.service.in\" \"\${place}\" @ONLY)
  list(APPEND CMAKE_INSTALL_MANIFEST_FILES \"\${unit}\")" COMPONENT server)

# Installs what 'varve ARGUMENTS' prints as a file below the data directory.
function(varve_install_output file arguments)
  install(CODE "
    set(file \"\${CMAKE_INSTALL_PREFIX}/${CMAKE_INSTALL_DATADIR}/${file}\")
    execute_process(COMMAND \"$<TARGET_FILE:varve>\" ${arguments} OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
    file(WRITE \"\$ENV{DESTDIR}\${file}\" \"\${text}\")
    list(APPEND CMAKE_INSTALL_MANIFEST_FILES \"\${file}\")" COMPONENT cli)
endfunction()
if(VARVE_GRPC AND VARVE_CLIENT AND NOT CMAKE_CROSSCOMPILING)
  varve_install_output(bash-completion/completions/varve "completion bash")
  varve_install_output(zsh/vendor-completions/_varve "completion zsh")
  varve_install_output(fish/vendor_completions.d/varve.fish "completion fish")
  varve_install_output(man/man1/varve.1 man)
endif()
