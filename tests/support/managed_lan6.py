"""A dual-stack pair in virtual time, reached as an operator does: through ddhcpctl and HTTP."""

import contextlib
import http.client
import io
import json
import logging
from dataclasses import replace

from ddhcp.control_protocol.protocol import Command
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.ctl import main as ctl
from ddhcp.daemon.api.request_queue import RequestQueue
from ddhcp.daemon.control_socket import classic_output
from ddhcp.daemon.control_socket.server import error_response
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.history.query import History
from ddhcp.daemon.history.recorder import HistoryRecorder
from ddhcp.daemon.http.access import Access
from ddhcp.daemon.http.service import HttpServer
from ddhcp.daemon.http.watched_files import Watched
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.deferred import Deferred, settled
from ddhcp.daemon.wiring import build_api
from ddhcp.primitives.histogram import COMMIT_BOUNDS_S, Histogram
from ddhcp.settings.listen_address import parse_listen
from ddhcp.store.database import SqliteStore
from ddhcp.swarm import Key, KeyRing
from support import ctl_daemon
from support.dhcp6 import Lan6
from support.history_lan import replace_clocks
from support.shared_config import config_manager

NAMES = ("attic", "cellar")
_KEY = Key.derive(b"0123456789abcdef")
TOKEN = "a-token-that-nobody-guesses"


class Server:
    """The management side of one node: its API, log, lease history, control socket and HTTP server."""

    def __init__(self, lan, number, directory, resources):
        self._lan, self._number, self._resources, self.node = lan, number, resources, lan.nodes[number]
        self.log = EventLog(logging.NullHandler(), logging.INFO, lan.time)
        self.shared_config = config_manager(self.node, self.feed_event)
        self.api = build_api(self.node, self, self.log.recent, lan.time)
        self.store = resources.enter_context(contextlib.closing(SqliteStore(directory / f"store{number}")))
        self._recorder = HistoryRecorder(self.node, lambda x: self.store.commit([x]), self.api.host_names, lan.time)
        self._recorder.set_retention(86400, lan.now)
        self.history = History(
            self.node, self._recorder, self.store.path, lambda work: settled(work()), self.api.cluster, lan.time
        ).answer
        self._socket = directory / f"ctl{number}"
        resources.callback(ctl_daemon.Daemon(self._socket, self._on_request).close)
        self._http = None

    def feed_event(self, event):
        self._lan.feed(self._number, event)

    def statistics(self):
        return self.node.statistics()

    def daemon_state(self):
        return DaemonState("server0", True, ("client0",), (), "sqlite", None, 10.0)

    def on_effect(self, effect):
        if isinstance(effect, f.SaveLease):
            self._recorder.on_rows(rows := [effect])
            self.store.commit(rows)
        elif isinstance(effect, f.Log):
            self.log.write(effect.level, effect.event, effect.fields)
        elif isinstance(effect, f.HeardMemo):
            self.api.cluster.receive(effect, self._lan.now)

    def ask(self, command, **arguments):
        """Run a control command, and let time pass until it is answered."""
        answer, found = self.api.answer({"command": command, **arguments}), []
        (answer if isinstance(answer, Deferred) else settled(answer)).then(found.append)
        while not found:
            self._lan.pass_time(0.05)
        if isinstance(found[0], Exception):
            raise found[0]
        return json.loads(json.dumps(found[0]))

    def _on_request(self, request):
        if request.command is Command.SHOW_BLOCKS:
            return classic_output.blocks_text(self.node.view(), self.node.block_views(self._lan.now)).encode()
        if request.command is Command.STATISTICS:
            return classic_output.statistics_text(self.statistics()).encode()
        try:
            return json.dumps(self.ask(**request.arguments)).encode() + b"\n"
        except ValueError as error:
            return error_response(error)

    def ctl(self, *arguments, status=0):
        """Run ddhcpctl two seconds from now, when peers are asked anew. Returns its output, or its error."""
        self._lan.pass_time(2)
        out, err = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True), io.StringIO()
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            assert ctl.main(["-C", str(self._socket), *arguments]) == status, err.getvalue()
        return err.getvalue() if status else out.buffer.getvalue().decode()

    def json(self, *arguments):
        return json.loads(self.ctl(*arguments, "--json"))

    def serve_http(self):
        """Start the HTTP server if need be, and return its port."""
        if self._http is None:
            queue = self._resources.enter_context(contextlib.closing(RequestQueue(self.api)))
            queue.submit = self._submit
            histograms = dict.fromkeys(("handling", "commit"), Histogram(COMMIT_BOUNDS_S))
            access = Access(Watched(lambda: {TOKEN: "admin"}))
            self._http = HttpServer(parse_listen("127.0.0.1:0"), queue, self.log, histograms, names=(), access=access)
            self._http.start()
            self._resources.callback(self._http.close)
        return self._http.address[1]

    def _submit(self, arguments, done):
        try:
            done(self.ask(**arguments))
        except ValueError as error:
            done(error)

    def http(self, path, method="GET", status=200):
        """Return the body of a response."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.serve_http(), timeout=60)) as connection:
            connection.request(method, path, headers={"authorization": f"Bearer {TOKEN}"})
            response = connection.getresponse()
            body = response.read().decode()
        assert response.status == status, body
        return body


class ManagedLan6(Lan6):
    """Two named servers with a swarm key and a lease history. The Unix time is the virtual one."""

    def __init__(self, directory, patch, resources, names=NAMES, **settings):
        self.servers, self._directory, self._resources = [], directory, resources
        super().__init__(len(names), keys=KeyRing(_KEY, (_KEY,)), **settings)
        patch.delenv("COLUMNS", raising=False)
        replace_clocks(patch, self.time, self.time)
        self.servers = [Server(self, number, directory, resources) for number in range(len(names))]
        for number, name in enumerate(names):
            self.feed(number, e.Reconfigure(replace(self.nodes[number].config, name=name)))
        self.pass_time(5)

    def manage_anew(self, number):
        """Return the management side for a node that was restarted, without history and shared configuration."""
        directory = self._directory / f"{number}-{self.now:.0f}"
        directory.mkdir()
        self.servers[number] = Server(self, number, directory, self._resources)
        return self.servers[number]

    def time(self):
        return self.now

    def _perform(self, number, effect):
        super()._perform(number, effect)
        if self.servers:
            self.servers[number].on_effect(effect)

    def pass_time(self, seconds):
        """Let time pass for the nodes and their management messages."""
        until = self.now + seconds
        while self.now < until:
            self.run_until(min(until, self.now + 0.5))
            for number in self.running():
                self.servers[number].api.cluster.run(self.now)
