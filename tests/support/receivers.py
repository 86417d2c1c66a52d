"""Real HTTP and SMTP servers that keep the alerts which they receive."""

import asyncio
import email
import email.policy
import json
import threading
import time
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from aiosmtpd.smtp import SMTP, AuthResult

PASSWORD = "p@ss"


class WebServer(ThreadingHTTPServer):
    """Keeps each posted JSON object, with its "path". Answers 503 under /broken, late under /slow, never under /mute.

    /moved/STATUS redirects to ``moved_to``, and every other GET succeeds. As a Matrix server, it redirects the lookup.
    """

    moved_to = "/final"

    def __init__(self, host="127.0.0.1", port=0, tls=None):
        super().__init__((host, port), _Handler)
        self.answer = {}  # the body of each response
        self.may_answer = threading.Event()  # under /held
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address, self.received = f"{host}:{self.socket.getsockname()[1]}", []
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()

    def server_bind(self):
        self.socket.bind(self.server_address)  # without the base class's DNS query

    def close(self):
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        posted = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if self.path.startswith("/moved/"):
            self.send_response(int(self.path.split("/")[2]))
            self.send_header("Location", self.server.moved_to)
        else:
            self.server.received.append(posted | {"path": self.path})
            if self.path.startswith("/mute"):
                self.rfile.read()  # until the client gives up
                return
            if self.path.startswith("/held"):
                self.server.may_answer.wait(30)
            if self.path.startswith("/slow"):
                time.sleep(5)  # longer than Apprise waits by default
            self.send_response(503 if self.path.startswith("/broken") else 200)
        self._end()

    do_PUT = do_POST

    def do_GET(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.path.startswith(("/moved/", "/.well-known/")):
            self.send_response(301)
            self.send_header("Location", self.server.moved_to)
        else:
            self.send_response(404 if "m.room.encryption" in self.path else 200)
        self._end()

    def _end(self):
        body = json.dumps(self.server.answer).encode()
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *arguments):
        pass


def _log_in(server, session, envelope, mechanism, given):
    return AuthResult(success=given.password == PASSWORD.encode(), handled=False)


class MailServer:
    """Keeps each mail. Refuses those to nobody@example.org. With ``tls``, it demands STARTTLS and PASSWORD."""

    def __init__(self, host="127.0.0.1", tls=None):
        self._loop = loop = asyncio.new_event_loop()
        session = partial(SMTP, self, hostname="mail", tls_context=tls, auth_required=bool(tls), authenticator=_log_in)
        self._server = loop.run_until_complete(loop.create_server(session, host, 0))
        self.received = []
        self.url = f"mailto://{host}:{self._server.sockets[0].getsockname()[1]}?from=ddhcp@example.org"
        self._thread = threading.Thread(target=loop.run_forever)
        self._thread.start()

    async def handle_RCPT(self, server, session, envelope, address, options):
        if address == "nobody@example.org":
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        self.received.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        return "250 OK"

    def close(self):
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._server.close()
        self._loop.close()
