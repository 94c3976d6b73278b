"""What the applications of this folder share: the runner's protocol, and waiting with a deadline."""

import os
import sys
import time

URL = os.environ["REDIS_URL"]


def await_kill():
    """Says that the first half is done, and returns when the leader has been killed."""
    print("half done", flush=True)
    sys.stdin.readline()


def until(what, is_true):
    deadline = time.monotonic() + 30
    while not is_true():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited in vain for {what}")
        time.sleep(0.1)


def expect(found, wanted):
    if found != wanted:
        raise AssertionError(f"found {found!r}, wanted {wanted!r}")
