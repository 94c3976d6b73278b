"""Huey: tasks with results, and locks with a time to live, which it keeps as expiring fields of one hash."""

from huey import RedisHuey
from huey.exceptions import TaskLockedException

from halves import URL, expect, succeeds, until, write_through_kill

huey = RedisHuey("huey", url=URL, blocking=False)
worker = RedisHuey("huey", url=URL, blocking=False)


def square(n):
    return n * n


task = huey.task()(square)
worker.task()(square)


def can_lock(name):
    try:
        with worker.lock_task(name):
            return True
    except TaskLockedException:
        return False


def work(half):
    until("a connection", lambda: succeeds(worker.pending_count))
    result = task(half + 1)
    while (taken := worker.dequeue()) is not None:
        worker.execute(taken)
    expect(result.get(), (half + 1) ** 2)
    huey.lock_task(f"short-{half}", ttl=2).acquire()
    expect(can_lock(f"short-{half}"), False)
    until("the lock to expire", lambda: can_lock(f"short-{half}"))
    expect(can_lock("long"), False)


huey.lock_task("long", ttl=600).acquire()
work(1)
write_through_kill(lambda: huey.storage.enqueue(b"in-flight"), huey.pending_count)
huey.storage.flush_queue()
work(2)
