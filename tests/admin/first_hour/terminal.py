"""Runs a command at a terminal, and prints what it shows. Usage: terminal.py COLUMNS KEYS COMMAND…

KEYS are typed at the first prompt. The exit code is that of a shell, or 99 if the command leaves the terminal changed.
"""

import fcntl
import os
import struct
import subprocess
import sys
import termios

columns, keys, *command = sys.argv[1:]
ours, theirs = os.openpty()
fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", 24, int(columns), 0, 0))
before = termios.tcgetattr(ours)
# A test that runs in the background inherits that SIGINT is ignored.
session = ["setsid", "--ctty", "env", "--default-signal=INT", "NO_COLOR=1"]
child = subprocess.Popen(session + command, stdin=theirs, stdout=theirs, stderr=theirs)
os.close(theirs)
shown = b""
try:
    while part := os.read(ours, 4096):
        shown += part
        if keys and shown.endswith(b": "):
            os.write(ours, keys.encode())
            keys = ""
except OSError:  # The command has closed the terminal.
    pass
sys.stdout.buffer.write(shown.replace(b"\r\n", b"\n"))
code = child.wait()
sys.exit(99 if termios.tcgetattr(ours) != before else code if code >= 0 else 128 - code)
