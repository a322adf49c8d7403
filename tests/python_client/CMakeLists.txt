# The package in client/python, with the distribution's grpcio and protobuf, and with the current ones from PyPI.
foreach(file producer_test.py consumer_test.py transaction_test.py queue_test.py client_test.py unfinished_test.py
             futures_test.py guest_test.py position_test.py reader_test.py run_test.py
             rewind_test.py transform_test.py uneven_run_test.py worker_run_test.py)
  get_filename_component(name ${file} NAME_WE)
  varve_pytest(python_client.${name} ${file} LABELS process TIMEOUT 300)
  varve_pytest(clients.python_${name} ${file} REQUIREMENTS requirements.txt LABELS clients TIMEOUT 900)
endforeach()
varve_pytest(python_client.append_test append_test.py PROGRAMS varve_example_accounts LABELS process TIMEOUT 300)
varve_pytest(python_client.flush_test flush_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.login_test login_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.package_test package_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.renewal_test renewal_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.restored_cluster_test restored_cluster_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.schedule_test schedule_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.slow_link_test slow_link_test.py LABELS process TIMEOUT 300)
varve_pytest(python_client.testing_test testing_test.py LABELS process TIMEOUT 300)
varve_pytest(clients.python_recipes_test recipes_test.py REQUIREMENTS requirements.txt LABELS clients TIMEOUT 900)
varve_pytest(clients.python_installed_test installed_test.py LABELS clients TIMEOUT 3600)
