"""redis-py finds the master and a replica through Sentinel."""

import os
from urllib.parse import urlparse

from redis.sentinel import Sentinel

from halves import URL, expect, write_through_kill

address = urlparse(URL)
name = address.username
login = {"username": name, "password": address.password}
sentinels = [("127.0.0.1", int(port)) for port in os.environ["SENTINEL_PORTS"].split(",")]
sentinel = Sentinel(sentinels, min_other_sentinels=2, sentinel_kwargs=login, decode_responses=True, **login)
master, replica = sentinel.master_for(name), sentinel.slave_for(name)

first = sentinel.discover_master(name)
followers = sentinel.discover_slaves(name)
expect(master.incr("py-sentinel:visits"), 1)
expect(replica.get("py-sentinel:visits"), "1")
expect(master.waitaof(1, len(followers), 20_000), [1, len(followers)])

write_through_kill(lambda: master.rpush("py-sentinel:log", "in-flight"), lambda: master.llen("py-sentinel:log"))

expect(master.incr("py-sentinel:visits"), 2)
expect(replica.get("py-sentinel:visits"), "2")
expect(sentinel.discover_master(name) in followers, True)
expect(first in sentinel.discover_slaves(name), False)
