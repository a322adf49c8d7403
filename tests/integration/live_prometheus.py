"""A real Prometheus on loopback."""
import json
import os
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import yaml
from varve_harness import reserved_ports


class Prometheus:
    """`files` maps prometheus.yml, and the files that it names, to their content."""

    def __init__(self, directory, files):
        self.address = f"127.0.0.1:{reserved_ports(1)[0]}"
        os.makedirs(directory)
        for name, content in files.items():
            with open(os.path.join(directory, name), "w") as file:
                yaml.safe_dump(content, file)
        self.log = open(os.path.join(directory, "log"), "w")
        self.process = subprocess.Popen(
            ["prometheus", "--config.file=" + os.path.join(directory, "prometheus.yml"),
             "--storage.tsdb.path=" + os.path.join(directory, "data"), "--web.listen-address=" + self.address],
            stderr=self.log, stdout=self.log)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.log.close()

    def ask(self, path, **arguments):
        """What it answers; None while it does not answer."""
        assert self.process.poll() is None, "Prometheus ended; see its log"
        try:
            with urllib.request.urlopen(f"http://{self.address}{path}?{urllib.parse.urlencode(arguments)}",
                                        timeout=10) as page:
                answer = json.load(page)
        except urllib.error.HTTPError as error:
            if error.code == 503:  # it is starting
                return None
            raise AssertionError(f"{arguments}: {error.read().decode()}") from error
        except OSError:
            return None
        assert answer["status"] == "success", answer
        return answer["data"]

    def query(self, expression):
        data = self.ask("/api/v1/query", query=expression)
        return data["result"] if data else []

    def alerts(self):
        """The labels of each alert that fires."""
        data = self.ask("/api/v1/alerts")
        return [alert["labels"] for alert in (data["alerts"] if data else []) if alert["state"] == "firing"]

    def firing(self):
        return {(labels["alertname"], labels.get("instance", "")) for labels in self.alerts()}
