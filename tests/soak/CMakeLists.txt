# Only the stage soak of scripts/test --slow runs the label soak.
varve_pytest(soak.soak_test soak_test.py LABELS soak TIMEOUT 9000)
varve_pytest(soak.judging_test judging_test.py LABELS unit)
