"""A shop on redis-py: a cache, a pipeline, a transaction, a script, a lock, a stream, a blocking pop, pub/sub and a scan."""

from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlparse

from redis import Redis

from halves import URL, expect, until, write_through_kill

address = urlparse(URL)
redis, other, third = (Redis(address.hostname, address.port, decode_responses=True) for _ in range(3))
reserve = redis.register_script("redis.call('SADD', KEYS[2], ARGV[1]) return redis.call('DECR', KEYS[1])")


def trade(half):
    redis.set(f"py:page:{half}", "html", ex=600)
    expect(other.get(f"py:page:{half}"), "html")
    with redis.pipeline() as pipeline:
        for i in range(100):
            pipeline.incr(f"py:visits:{i}")
        expect(pipeline.execute(), [half] * 100)

    attempts = []

    def pay(pipeline):
        attempts.append(int(pipeline.get("py:alice")))
        if len(attempts) == 1:
            other.incr("py:alice")
        pipeline.multi()
        pipeline.set("py:alice", attempts[-1] - 10)
        pipeline.incrby("py:bob", 10)

    redis.transaction(pay, "py:alice", "py:bob")
    expect(len(attempts), 2)
    expect(reserve(["py:stock", "py:buyers"], [half]), 5 - half)

    entry = redis.xadd("py:orders", {"half": half})
    expect(other.xreadgroup("packers", "one", {"py:orders": ">"}), [["py:orders", [(entry, {"half": str(half)})]]])
    expect(other.xack("py:orders", "packers", entry), 1)

    with ThreadPoolExecutor() as threads:
        popped = threads.submit(other.brpop, ["py:urgent", "py:mail"], 4)
        redis.lpush("py:mail", half)
        expect(list(popped.result()), ["py:mail", str(half)])


def hears(text):
    return (subscriber.get_message(timeout=0.1) or {}).get("data") == text


redis.mset({"py:alice": 100, "py:bob": 0, "py:stock": 5})
redis.xgroup_create("py:orders", "packers", mkstream=True)
trade(1)
subscriber = third.pubsub()
subscriber.subscribe("py:news")
until("the subscription", lambda: hears(1))
expect(redis.publish("py:news", "first"), 1)
until("the first message", lambda: hears("first"))
lock = redis.lock("py:lock", timeout=600)
expect(lock.acquire(), True)

write_through_kill(lambda: redis.rpush("py:log", "in-flight"), lambda: redis.llen("py:log"))

trade(2)
until("the second message", lambda: redis.publish("py:news", "second") >= 0 and hears("second"))
expect(other.lock("py:lock").acquire(blocking=False), False)
lock.release()
expect(other.lock("py:lock").acquire(blocking=False), True)
expect(other.mget("py:alice", "py:bob", "py:stock"), ["82", "20", "3"])
expect(set(other.scan_iter("py:page:*", 100)), {"py:page:1", "py:page:2"})
