"""An OpenLDAP server on loopback, with users and groups. Every user has PASSWORD.

    admin    administrator, with all permissions in every virtual host
    viewer   monitoring, may read in /
    app      all permissions in /, like each of ODD_NAMES
    intern   in a group within a group within "apps"
    nobody   no rights
"""
import base64
import os
import pathlib
import shutil
import signal
import socket
import subprocess

from harness import free_port, poll, require, run_program, skip

PASSWORD, SERVICE_PASSWORD = "directory-password", "service-password"
BASE = "dc=example,dc=org"
PEOPLE, GROUPS, SERVICE = f"ou=people,{BASE}", f"ou=groups,{BASE}", f"cn=service,{BASE}"
ODD_NAMES = ("ops, night+day", "star*(1)", 'back\\slash="<;>"', "#größe", "{username}")


def user_dn(name):
    return "uid=" + "".join(f"\\{byte:02x}" for byte in name.encode()) + f",{PEOPLE}"


def group_dn(name):
    return f"cn={name},{GROUPS}"


EVERYTHING = 'configure = ".*", write = ".*", read = ".*"'
GRANTS = f"""[{{ group = "{group_dn("admins")}", tags = ["administrator"], vhost = "*", {EVERYTHING} }},
              {{ group = "{group_dn("viewers")}", tags = ["monitoring"], vhost = "/", read = ".*" }},
              {{ group = "{group_dn("apps")}", vhost = "/", {EVERYTHING} }}]"""


def ldif(dn, **attributes):
    pairs = [("dn", dn)] + [(name, value) for name, values in attributes.items() for value in ([values] if isinstance(values, str) else values)]
    return "".join(f"{name}:: {base64.b64encode(value.encode()).decode()}\n" for name, value in pairs) + "\n"


def entries():
    yield ldif(BASE, objectClass="domain", dc="example")
    for dn in (PEOPLE, GROUPS):
        yield ldif(dn, objectClass="organizationalUnit", ou=dn[3:9])
    yield ldif(SERVICE, objectClass="person", cn="service", sn="service", userPassword=SERVICE_PASSWORD)
    for name in ("admin", "viewer", "app", "intern", "nobody", *ODD_NAMES):
        yield ldif(user_dn(name), objectClass=["account", "simpleSecurityObject"], uid=name, ou="staff", userPassword=PASSWORD)
    for name, users, groups in (("admins", ["admin"], []), ("viewers", ["viewer"], []), ("apps", ["app", *ODD_NAMES], ["team"]),
                                ("team", [], ["interns"]), ("interns", ["intern"], ["team"]), ("shop-users", ["viewer"], [])):
        yield ldif(group_dn(name), objectClass="groupOfNames", cn=name, member=[SERVICE, *map(user_dn, users), *map(group_dn, groups)])
    yield ldif(group_dn("posix"), objectClass="posixGroup", cn="posix", gidNumber="1000", memberUid="app")


class Slapd:
    """`certificate` is a pair of files, which enables TLS. `config` is added to slapd.conf, and `more` to the entries."""

    def __init__(self, t, certificate=None, config="", more=""):
        installed = shutil.which("slapd", path=os.environ["PATH"] + ":/usr/sbin")
        if not installed:
            raise skip("slapd is not installed")
        self.port, self.process = free_port(), None
        self.url = f"ldap://127.0.0.1:{self.port}"
        self.tls_url = f"ldaps://127.0.0.1:{free_port()}" if certificate else ""
        self.folder = pathlib.Path(t.directory, f"slapd-{self.port}")
        self.folder.mkdir()
        self.program, self.config = installed, self.folder / "slapd.conf"
        tls = [f"TLSCertificateFile {certificate[0]}", f"TLSCertificateKeyFile {certificate[1]}"] if certificate else []
        self.config.write_text("\n".join([
            *(f"include /etc/ldap/schema/{name}.schema" for name in ("core", "cosine", "nis")), "moduleload back_mdb", "loglevel 0", *tls, config,
            "allow bind_anon_dn",  # A bind with an empty password succeeds, as it does in Active Directory.
            "database mdb", f"suffix {BASE}", f"rootdn {SERVICE}", f"directory {self.folder}", "dbnosync",
            "access to * by users read by anonymous auth", ""]))
        run_program(self.program, "-T", "add", "-q", "-f", self.config, input="".join(entries()) + more)
        t.on_exit(self.stop)
        self.start()

    def start(self):
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen([self.program, "-f", self.config, "-h", f"{self.url} {self.tls_url}", "-d", "stats"],
                                            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        for url in filter(None, (self.url, self.tls_url)):
            poll("slapd listens", lambda url=url: self.listens(int(url.rpartition(":")[2])), 60)

    def listens(self, port):
        require(self.process.poll() is None, f"slapd has ended: {self.log()}")
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    def stop(self):
        self.process.kill()
        self.process.wait()

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def thaw(self):
        self.process.send_signal(signal.SIGCONT)

    def log(self):
        return (self.folder / "log").read_text(errors="replace")

    def bind_count(self, user):
        """The server logs a bind before it responds."""
        return self.log().count(f'BIND dn="uid={user},{PEOPLE}" method')

    def leave(self, user, group):
        run_program("ldapmodify", "-x", "-H", self.url, "-D", SERVICE, "-w", SERVICE_PASSWORD,
                    input=f"dn: {group_dn(group)}\nchangetype: modify\ndelete: member\nmember: {user_dn(user)}\n")

    def flags(self):
        """Search-then-bind without a cache. Flags that follow these override them."""
        password_file = self.folder / "password"
        password_file.write_bytes(f"{SERVICE_PASSWORD}\r\n".encode("utf-8-sig"))
        return ["--auth-backends", "ldap,internal", "--ldap-servers", self.url, "--ldap-starttls", "false", "--ldap-user-base", PEOPLE,
                "--ldap-bind-dn", SERVICE, "--ldap-bind-password-file", str(password_file), "--ldap-grant", GRANTS,
                "--ldap-cache-ttl", "0 s", "--ldap-timeout", "2 min"]
