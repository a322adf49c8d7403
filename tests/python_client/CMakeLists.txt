# The package in client/python, with the distribution's grpcio and protobuf, and with the current ones from PyPI.
foreach(area producer consumer transaction queue client)
  varve_pytest(python_client.${area}_test ${area}_test.py LABELS process TIMEOUT 300)
  varve_pytest(clients.python_${area}_test ${area}_test.py REQUIREMENTS requirements.txt LABELS clients TIMEOUT 900)
endforeach()
varve_pytest(python_client.login_test login_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.package_test package_test.py LABELS process TIMEOUT 300)
varve_pytest(clients.python_installed_test installed_test.py LABELS clients TIMEOUT 2400)
