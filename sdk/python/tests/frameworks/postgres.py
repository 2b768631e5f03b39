"""A PostgreSQL server on loopback, from the environment of the running Python."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import psycopg

from real_node import free_port, until

PREFIX = Path(sys.prefix)
# PostgreSQL refuses to run as root, and another user may not reach root's home.
# In a user namespace, root has another id.
_AS_USER = ["unshare", "--user", "--map-user=65534", "--map-group=65534"] if os.geteuid() == 0 else []


class Postgres:
    def __init__(self, folder):
        self.port = free_port()
        self._folder = folder
        self._process = None
        assert self._run("initdb", "-U", "shop", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").wait() == 0

    def start(self):
        self._process = self._run("postgres", "-h", "127.0.0.1", "-p", str(self.port), "-k", "", "-F")
        until(self._is_ready)

    def stop(self):
        if self._process:
            self._process.send_signal(signal.SIGINT)
            self._process.wait(60)

    def connect(self):
        return psycopg.connect(host="127.0.0.1", port=self.port, user="shop", dbname="postgres", autocommit=True)

    def value(self, query):
        with self.connect() as connection:
            return connection.execute(query).fetchone()[0]

    def _is_ready(self):
        assert self._process.poll() is None, "PostgreSQL has ended"
        try:
            return self.value("select true")
        except psycopg.OperationalError:
            return False

    def _run(self, program, *arguments):
        return subprocess.Popen([*_AS_USER, PREFIX / "bin" / program, "-D", self._folder, *arguments])


def why_not_runnable():
    if not (PREFIX / "bin/postgres").exists():
        return "the environment of this Python has no PostgreSQL"
    if subprocess.run([*_AS_USER, "true"]).returncode:
        return "as root, PostgreSQL needs a user namespace"
    return None


@contextmanager
def running_postgres(folder):
    server = Postgres(folder)
    try:
        server.start()
        yield server
    finally:
        server.stop()
