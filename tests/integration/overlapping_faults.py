"""Faults that meet: more than one broker is hit before all is well again. Writes may stop meanwhile."""
import itertools
import signal
import time

from observed_cluster import NODES


class OverlappingFaults:
    """Each method is one such fault, healing included; `order` is the three nodes, shuffled."""

    def __init__(self, cluster, draw):
        self.cluster, self.draw = cluster, draw
        kinds = [self.kill_all, self.kill_two, self.kill_beside_stopped, self.stop_beside_starting,
                 self.kill_beside_cut, self.ring]
        self.draw.shuffle(kinds)
        self.turns = itertools.cycle(kinds)
        self.counts = {kind.__name__: 0 for kind in kinds}

    def strike(self):
        """The one whose turn it is; its name."""
        kind = next(self.turns)
        order = list(NODES)
        self.draw.shuffle(order)
        kind(*order)
        self.counts[kind.__name__] += 1
        return kind.__name__

    def wait(self, most):
        time.sleep(self.draw.uniform(0, most))

    def restart(self, *nodes):
        for node in nodes:
            self.wait(0.3)
            self.cluster[node].launch()
        for node in nodes:
            self.cluster[node].await_ready()

    def kill(self, *nodes):
        for node in nodes:
            self.cluster[node].send_signal(signal.SIGKILL)
        for node in nodes:
            self.cluster[node].await_exit()

    def kill_all(self, first, second, third):
        self.kill(first, second, third)
        self.restart(second, first, third)

    def kill_two(self, first, second, _):
        self.kill(first, second)
        self.wait(2)
        self.restart(first, second)

    def kill_beside_stopped(self, first, second, _):
        stopped = self.cluster[first]
        stopped.freeze()
        self.wait(2)
        self.kill(second)
        self.wait(1)
        stopped.thaw()
        self.restart(second)

    def stop_beside_starting(self, first, second, _):
        self.kill(first)
        self.cluster[first].launch()
        self.wait(0.6)
        self.cluster[second].freeze()
        self.wait(2)
        self.cluster[second].thaw()
        self.cluster[first].await_ready()

    def kill_beside_cut(self, first, second, third):
        self.cluster.set_cuts({(first, second), (first, third), (second, first), (third, first)})
        self.wait(3)
        self.kill(second)
        self.cluster.heal()
        self.restart(second)

    def ring(self, first, second, third):
        """Each hears one of the others only; then one of them, both."""
        self.cluster.set_cuts({(first, second), (second, third), (third, first)})
        self.wait(4)
        self.cluster.set_cuts({(second, first)})
        self.wait(2)
        self.cluster.heal()
