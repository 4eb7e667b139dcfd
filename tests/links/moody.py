#!/usr/bin/env python3
"""moody.py DIRECTORY ADDRESS: a webhook on port 8443 that answers anything, as $SEED chooses. It notes what it takes in DIRECTORY/taken.

A request with a line that begins with "bad" always fails, and other lines fail twice at most. With $SILENT some get no answer at all.
Three paths have their own ways: /flaky answers 500 to half of the requests, /sick 503 to all, and /well takes all."""

import collections
import http.server
import os
import random
import sys
import time

os.chdir(sys.argv[1])
chance = random.Random(os.environ["SEED"])
hiccups = collections.defaultdict(lambda: chance.choice([0] * 10 + [1, 2]))
CODES = [301, 400, 401, 403, 404, 408, 409, 413, 418, 422, 429, 500, 502, 503, 504, 599]
FAILURES = [b"", b"HTTP/1.1 2", b"nonsense\r\n\r\n", b"HTTP/1.1 503 No\r\nRetry-After: 1\r\nContent-Length: 0\r\n\r\n"]
FAILURES += [b"HTTP/1.1 %d No\r\nContent-Length: 0\r\nConnection: close\r\n\r\n" % code for code in CODES]
FAILURES += [None] * bool(os.environ.get("SILENT"))
# Half of the bad lines always get the same answer.
habits = collections.defaultdict(lambda: chance.choice([FAILURES, [chance.choice(FAILURES)]]))


class Moody(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        lines = self.rfile.read(int(self.headers["Content-Length"])).decode().split()
        failing = [line for line in lines if line.startswith("bad") or hiccups[line] > 0]
        time.sleep(chance.choice([0] * 20 + [0.3]))
        if self.path in ("/flaky", "/sick", "/well"):
            failing = []
        if self.path == "/sick" or (self.path == "/flaky" and chance.random() < 0.5):
            answer = b"HTTP/1.1 %d No\r\nContent-Length: 0\r\n\r\n" % (503 if self.path == "/sick" else 500)
        elif failing:
            hiccups.update({line: hiccups[line] - 1 for line in failing})
            answer = chance.choice(habits[failing[0]])
        else:
            with open("taken", "a") as file:
                file.writelines(line + "\n" for line in lines)
            # Sometimes the body never comes.
            answer = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n" % chance.choice([0] * 30 + [9])
        self.wfile.write(answer or b"")
        self.close_connection = bool(failing) and answer is not None and b"Retry" not in answer


http.server.ThreadingHTTPServer((sys.argv[2], 8443), Moody).serve_forever()
