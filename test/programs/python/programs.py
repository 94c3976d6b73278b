"""The redis-py test programs. test/programs/programs.ts describes the rules that they follow."""

import hashlib
import json
import os
import random
import sys
import threading
import traceback

import redis
from redis.retry import Retry

MB = 1_000_000


def scaled(count):
    return max(1, int(count * float(os.environ["SCALE"])))


def connect():
    timeout = {"socket_timeout": int(os.environ["TIMEOUT"])} if os.environ["TIMEOUT"] else {}
    return redis.Redis(host="127.0.0.1", port=int(os.environ["PORT"]), **timeout)


def blob(seed, size):
    return random.Random(seed).randbytes(size)


def digest(values):
    result = hashlib.sha1()
    for value in values:
        result.update(value if isinstance(value, bytes) else repr(value).encode())
        result.update(b"\n")
    return result.hexdigest()


def orders(size):
    """Returns a JSON array of orders that is about `size` bytes long."""
    order = lambda i: {"id": i, "customer": f"customer-{i % 9973}", "cents": i % 5000, "tags": ["new", "web"], "note": "n" * 20}
    return json.dumps([order(i) for i in range(size // 110)])


SUM_ORDERS = """
local cents, orders = 0, cjson.decode(redis.call('GET', KEYS[1]))
for _, order in ipairs(orders) do cents = cents + order.cents end
return {#orders, cents}
"""


def unread_pipeline(r):
    """Pipelines 20,000 pairs of GET and SET of 1 kB. redis-py sends all of them before it reads any reply."""
    count = scaled(20_000)
    for version in range(2):
        pipe = r.pipeline(transaction=False)
        for i in range(count):
            pipe.get(f"item:{i}")
            pipe.set(f"item:{i}", blob(version * count + i, 1000))
        print("replies", digest(pipe.execute()))


def transaction_load(r):
    """Sends 30,000 SETs of 1 kB in redis-py's default pipeline, which is a MULTI, and then as many GETs in a second one."""
    keys = [f"item:{i}" for i in range(scaled(30_000))]
    pipe = r.pipeline()
    for i, key in enumerate(keys):
        pipe.set(key, blob(i, 1000))
    print("stored", sum(pipe.execute()))
    for key in keys:
        pipe.get(key)
    print("values", digest(pipe.execute()))


def large_commands(r):
    """An MSET of 10 MB, a SET of 20 MB and a script that decodes 5 MB, three times."""
    text = orders(scaled(5 * MB))
    for version in range(3):
        parts = {f"part:{i}": blob(version * 1000 + i, 10_000) for i in range(scaled(1000))}
        print("mset", r.mset(parts), digest(r.mget(list(parts))))
        print("set", r.set("model", blob(version, scaled(20 * MB))), digest([r.get("model")]))
        r.set("orders", text)
        print("script", r.eval(SUM_ORDERS, 1, "orders"))


def hash_refresh(r):
    """Builds a 100 MB hash under a temporary name, renames it over the live hash while a client reads that, and copies it."""
    r.hset("catalog", mapping={f"product:{i}": b"old" for i in range(1000)})
    is_over = threading.Event()

    def read():
        reader = connect()
        while not is_over.wait(0.01):
            first, second = reader.hmget("catalog", "product:0", "product:99")
            assert len(first) == len(second), "the reader saw parts of both versions"

    reader = threading.Thread(target=read)
    reader.start()
    for start in range(0, scaled(100_000), 1000):
        batch = blob(start, MB)
        r.hset("catalog:next", mapping={f"product:{start + i}": batch[1000 * i : 1000 * (i + 1)] for i in range(1000)})
    print("rename", r.rename("catalog:next", "catalog"), r.exists("catalog:next"), r.hlen("catalog"))
    is_over.set()
    reader.join()
    print("copy", r.copy("catalog", "catalog:yesterday"))
    fields = {field: digest([value]) for field, value in r.hscan_iter("catalog:yesterday", count=1000)}
    print("fields", len(fields), digest(sorted(fields.items())))


def watched_keys(r):
    """Runs a transaction that watches 20,000 keys twice: first with a conflicting write, and then without one."""
    keys = [f"stock:warehouse-1:article:{i}" for i in range(scaled(20_000))]
    r.mset({key: i for i, key in enumerate(keys)})
    for is_disturbed in (True, False):
        with r.pipeline() as pipe:
            # Watch the keys in batches. WATCH takes quadratic time in Redis 7.0, so a single call would exceed the timeout.
            for start in range(0, len(keys), 2000):
                pipe.watch(*keys[start : start + 2000])
            total = sum(map(int, pipe.mget(keys)))
            if is_disturbed:
                r.incr(keys[-1])
            pipe.multi()
            pipe.set("stock:total", total)
            try:
                print("exec", pipe.execute(), r.get("stock:total"))
            except redis.WatchError as error:
                print("conflict", error, r.get("stock:total"))


def script_json(r):
    """A script decodes 10 MB of JSON."""
    r.set("orders", orders(scaled(10 * MB)))
    print("sum", r.register_script(SUM_ORDERS)(keys=["orders"]))


def many_keys(r):
    """MSET, MGET, KEYS, EXISTS and DEL of 100,000 keys."""
    values = {f"session:{i}": f"user-{i}" for i in range(scaled(100_000))}
    print("mset", r.mset(values))
    print("mget", digest(r.mget(list(values))))
    keys = r.keys("session:*")
    print("keys", digest(sorted(keys)))
    print("exists", r.exists(*keys))
    print("del", r.delete(*keys), r.dbsize())


def one_sadd(r):
    """One SADD of 1.1 million members."""
    count = scaled(1_100_000)
    print("sadd", r.sadd("seen", *(f"id:{i}" for i in range(count))), r.scard("seen"))
    print("members", digest(r.smismember("seen", [f"id:{i}" for i in range(0, 2 * count, 997)])))


def exit_with(error):
    traceback.print_exception(error, limit=-4)
    os._exit(1)


def call_once(_retry, do, *_args, **_options):
    """Replaces redis-py's retries, which would hide a timeout or a closed connection."""
    try:
        return do()
    except (redis.ConnectionError, redis.TimeoutError) as error:
        traceback.print_stack(limit=6)
        print(f"{type(error).__name__}: {error}", file=sys.stderr)
        os._exit(1)


Retry.call_with_retry = call_once
threading.excepthook = lambda failure: exit_with(failure.exc_value)
sys.excepthook = lambda _type, error, _trace: exit_with(error)
globals()[sys.argv[1].replace("-", "_")](connect())
