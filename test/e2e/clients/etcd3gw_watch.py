"""Watches a key through a silence and a burst of puts, and prints how many events arrived."""

import queue
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from etcd3gw.client import Etcd3Client
from etcd3gw.watch import Watcher

port, silent_seconds, puts = map(int, sys.argv[1:])


def connect():
    return Etcd3Client(host="127.0.0.1", port=port, api_path="/v3/")


events = queue.Queue()
watcher = Watcher(connect(), "burst", events.put)
heard = 0
try:
    time.sleep(silent_seconds)
    with ThreadPoolExecutor(8) as writers:
        list(writers.map(lambda _: connect().put("burst", "x"), range(puts)))
    while heard < puts:
        events.get(timeout=20)
        heard += 1
finally:
    print(heard)
    watcher.stop()
