"""redis-py's client-side cache, which requires Redis 7.4. A repeated read stays local until another client writes."""

from redis import Redis
from redis.cache import CacheConfig

from halves import URL, expect, succeeds, until, write_through_kill

cached = Redis.from_url(URL, protocol=3, cache_config=CacheConfig(), decode_responses=True)
other = Redis.from_url(URL, decode_responses=True)


def is_served_locally(key):
    """Whether a repeated read leaves the node's count of GETRANGE calls unchanged. No other application sends GETRANGE."""
    calls = lambda: cached.info("commandstats").get("cmdstat_getrange", {}).get("calls", 0)
    cached.getrange(key, 0, -1)
    before = calls()
    cached.getrange(key, 0, -1)
    return calls() == before


def trade(half):
    for price in (f"{half}.10", f"{half}.20"):
        until("the price to be set", lambda: succeeds(lambda: other.set("py-cache:price", price)))
        until(f"the price {price}", lambda: cached.getrange("py-cache:price", 0, -1) == price)
        until("a read from the cache", lambda: is_served_locally("py-cache:price"))
    other.zadd("py-cache:scores", {"one": 9.9})
    expect(other.eval("return redis.call('ZSCORE', KEYS[1], 'one')", 1, "py-cache:scores"), "9.9")


trade(1)
write_through_kill(lambda: cached.rpush("py-cache:log", "in-flight"), lambda: other.llen("py-cache:log"))
until("a connection", lambda: succeeds(cached.ping))
trade(2)
