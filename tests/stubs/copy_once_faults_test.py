"""The exactly-once example while brokers and workers are killed, frozen and cut off without a reset."""
import copy_example as faults


def test_every_record_is_copied_once(make_cluster, tmp_path):
    faults.run_faults(make_cluster(3, cuttable=True), tmp_path,
                      [faults.kill_worker, faults.freeze_worker, faults.cut_off_worker,
                       faults.kill_broker, faults.freeze_broker, faults.cut_off_broker])
