# The security model across all listeners of real brokers.
foreach(name anonymous_rights_test behind_proxy_test off_loopback_test peer_secret_test
    revocation_test stays_revoked_test
    unknown_users_test)
  varve_pytest(security.${name} ${name}.py)
endforeach()

# A sanitizer's own memory would swamp the measurement.
if(NOT VARVE_SANITIZE)
  varve_pytest(security.grpc_advisories_test grpc_advisories_test.py CASES "not pile_up")
  # CallBacklog admits more calls while gRPC makes no progress, as it may beside a busy test.
  varve_pytest(security.reset_calls_test grpc_advisories_test.py CASES pile_up LABELS process serial)
  varve_pytest(security.login_memory_test login_memory_test.py)
endif()
