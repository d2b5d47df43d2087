#!/usr/bin/env python3
"""A launcher that starts its command here, and delays its input and output.

distant.py ROUND_TRIP_MS COMMAND…
"""
import os
import queue
import subprocess
import sys
import threading
import time

ONE_WAY_S = int(sys.argv[1]) / 2000


def take(source, line):
    for chunk in iter(lambda: os.read(source, 1 << 16), b""):
        line.put((time.monotonic() + ONE_WAY_S, chunk))
    line.put((0, b""))


def carry(source, sink):
    line = queue.SimpleQueue()
    threading.Thread(target=take, args=(source, line), daemon=True).start()
    with sink:
        while (item := line.get())[1]:
            time.sleep(max(0, item[0] - time.monotonic()))
            sink.write(item[1])
            sink.flush()


command = subprocess.Popen(sys.argv[2:], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
threading.Thread(target=carry, args=(0, command.stdin), daemon=True).start()
carry(command.stdout.fileno(), sys.stdout.buffer)
os._exit(command.wait())
