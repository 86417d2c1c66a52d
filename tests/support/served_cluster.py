"""A virtual swarm whose first node has a real HTTP server. Virtual time passes only while a request waits."""

import contextlib
import http.client
import json
import logging
import select
from concurrent.futures import ThreadPoolExecutor

from ddhcp.daemon.api.request_queue import RequestQueue
from ddhcp.daemon.http.access import Access
from ddhcp.daemon.http.service import HttpServer
from ddhcp.daemon.http.tokens import UNNAMED
from ddhcp.daemon.http.watched_files import Watched
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.primitives.histogram import COMMIT_BOUNDS_S, Histogram
from ddhcp.settings.listen_address import parse_listen
from support.cluster import KEYED, Cluster, pass_time

WRITE, NAMELESS, READ = "a-token-for-changes", "a-token-without-a-name", "a-token-for-reading"
ACCESS = Access(Watched(lambda: {WRITE: "admin", NAMELESS: UNNAMED}), Watched(lambda: {READ: "viewer"}), is_open=False)
TIMEOUT_S = 30


class WatchedQueue(RequestQueue):
    """Counts the commands that the node has not answered yet."""

    def __init__(self, api):
        super().__init__(api)
        self.started = self.answered = 0

    def call(self, work, done):
        def start():
            self.started += 1
            return work()

        def answer(result):
            self.answered += 1
            done(result)

        super().call(start, answer)


class ServedCluster(Cluster):
    def __init__(self, config=KEYED, access=ACCESS):
        super().__init__(config)
        self._queue = WatchedQueue(self.hosts[0].api)
        histograms = dict.fromkeys(("handling", "commit"), Histogram(COMMIT_BOUNDS_S))
        log = EventLog(logging.NullHandler(), logging.INFO)
        self._server = HttpServer(parse_listen("127.0.0.1:0"), self._queue, log, histograms, names=(), access=access)
        self._server.start()
        self.address = self._server.address[:2]

    def serve(self, client):
        """Run the swarm until ``client()``, in another thread, returns."""
        with ThreadPoolExecutor(1) as pool:
            result = pool.submit(client)
            while not result.done():
                if self._queue.started > self._queue.answered:
                    pass_time(self, 0.25)
                elif select.select([self._queue.fileno()], [], [], 0.002)[0]:
                    self._queue.run(self.swarm.now)
            return result.result()

    def request(self, method, path, body=None, headers=None):
        """Return the status and the body of the response. A body that is not text is JSON."""

        def send():
            with contextlib.closing(http.client.HTTPConnection(*self.address, timeout=TIMEOUT_S)) as connection:
                data = body if body is None or isinstance(body, str) else json.dumps(body)
                given = {"Authorization": f"Bearer {WRITE}"} | (headers or {})
                connection.request(method, path, data and data.encode(), given)
                response = connection.getresponse()
                text = response.read().decode()
                return response.status, json.loads(text) if "json" in response.getheader("content-type") else text

        return self.serve(send)

    def api(self, method, path, body=None, headers=None, status=200):
        """Return the body of a response of ddhcp's own API, which must have this status."""
        found, answer = self.request(method, f"/api/v1{path}", body, headers)
        assert found == status, answer
        return answer

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._server.close()
        self._queue.close()
