"""Follows a key in Patroni's cache through a silence and a burst of puts, and prints its value."""

import logging
import sys
import time

from patroni.dcs import get_dcs

port, silent_seconds, puts = map(int, sys.argv[1:])
# Patroni logs an error when its watch fails, and begins another.
logging.basicConfig(level=logging.ERROR, stream=sys.stdout)
settings = {"scope": "burst", "name": "a", "ttl": 30, "loop_wait": 10, "retry_timeout": 30}
dcs = get_dcs({**settings, "etcd3": {"host": f"127.0.0.1:{port}"}})
writer = get_dcs({**settings, "etcd3": {"host": f"127.0.0.1:{port}"}, "patronictl": True})
dcs.get_cluster()
time.sleep(silent_seconds)
for count in range(1, puts + 1):
    writer.set_config_value(f'{{"count": {count}}}')
heard = 0
deadline = time.monotonic() + 20
while heard < puts and time.monotonic() < deadline:
    dcs.watch(None, 0.1)
    config = dcs.get_cluster().config
    heard = config.data["count"] if config else 0
print(heard)
