"""Runs the script of the chart's rollout pod on this machine, with that pod's variables and rights."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from .image import DIES_WITH_TEST
from .network import ADDRESS


class Rollout:
    def __init__(self, api, namespace):
        core = f"/api/v1/namespaces/{namespace}"
        deployment = api.call("GET", f"/apis/apps/v1/namespaces/{namespace}/deployments/varve-rollout")
        pod = deployment["spec"]["template"]["spec"]
        (container,) = pod["containers"]
        directory = Path(tempfile.mkdtemp(dir=api.work))
        self.log, self.done = directory / "log", directory / "done"
        files = api.call("GET", f"{core}/configmaps/{pod['volumes'][0]['configMap']['name']}")["data"]
        token = api.call("POST", f"{core}/serviceaccounts/{pod['serviceAccountName']}/token", {"spec": {}})
        for name, text in (files | {"token": token["status"]["token"]}).items():
            (directory / name).write_text(text)
        shutil.copy(api.authority, directory / "ca.crt")
        variables = {entry["name"]: entry["value"] for entry in container["env"]} | {
            "PATH": os.environ["PATH"], "API_SERVER": f"https://{ADDRESS}", "ACCOUNT": str(directory),
            "DONE_FILE": str(self.done), "INTERVAL": "1", "AWS_EC2_METADATA_DISABLED": "true"}
        command = [word.replace("/chart", str(directory)) for word in container["command"]]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([*DIES_WITH_TEST, *command], env=variables, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, start_new_session=True)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        if failure:
            print(self.log.read_text())

    def says(self, text):
        return text in self.log.read_text().rstrip().rpartition("\n")[2]
