"""The bank of examples/bank as a cluster: `group = branches(t)` are the nodes north, south and west."""
from bank import program
from cluster_harness import cluster, member
from harness import poll
from replicas import WITHIN, wait_whole

NAMES = ("north", "south", "west")


class branch(member):
    def command(self):
        return [self.binary, "--branch", self.name, "--data-dir", self.data_dir, "--amqp-port", str(self.port),
                "--http-port", str(self.http_port), "--cluster", self.listen, "--cluster-nodes", ",".join(self.listed),
                "--cluster-secret-file", self.secret_file, *(["--cluster-advertise", self.address] if self.address != self.listen else []),
                *self.options]

    def spawn(self):
        self.starts = getattr(self, "starts", 0) + 1
        self.log_start = len(self.log()) if self.starts > 1 else 0
        return super().spawn()

    def has_all_branches(self):
        return sum(line.startswith("has ") for line in self.log()[self.log_start:].split("\n")) == len(NAMES) - 1


class branches(cluster):
    member_type = branch

    def __init__(self, t, options=(), relayed=False):
        super().__init__(t, 0, options, start=False, relayed=relayed)
        for name in NAMES:
            self.add(name, binary=program(t, "bank"))
        for each in self.nodes:
            each.listed = [other.address for other in self.nodes]
        self.start()

    def start(self):
        """Starts those that do not run, and waits until each can stand in for the others."""
        super().start()
        poll("each node has all branches", lambda: all(each.has_all_branches() for each in self.nodes), WITHIN)
        wait_whole(self)

    def addresses(self):
        return [f"127.0.0.1:{each.port}" for each in self.nodes]

    def deduplicated(self):
        """Counts the copies that the actors of the running nodes have dropped since these were started."""
        return sum(int(float(line.split()[-1])) for each in self.nodes if each.is_running()
                   for line in each.http_get("/metrics", 30)[1].split("\n") if line.startswith("posthorn_messages_deduplicated_total"))
