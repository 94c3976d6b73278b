"""Code that the Python applications share: the runner's protocol, and waiting with a deadline."""

import os
import sys
import time

from redis import RedisError

URL = os.environ["REDIS_URL"]


def write_through_kill(write, count):
    """Reports that the first half is done, makes a write while the leader is killed, and checks its effect.

    `write` sends a request that contains `in-flight`. `count` returns how often that write has taken effect.
    """
    print("half done", flush=True)
    sys.stdin.readline()
    try:
        write()
        outcome = "ok"
    except RedisError as error:
        outcome = f"failed: {error}"
    print(f"write {outcome}", flush=True)
    sys.stdin.readline()
    until("a connection", lambda: succeeds(count))
    if outcome != "ok":
        expect(count(), 0)
        write()
    expect(count(), 1)


def succeeds(call):
    try:
        call()
        return True
    except RedisError:
        return False


def until(what, is_true):
    deadline = time.monotonic() + 30
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.1)


def expect(found, wanted):
    if found != wanted:
        raise AssertionError(f"found {found!r}, wanted {wanted!r}")
