"""Celery with its broker and its results on Redis: tasks, a chain, a chord, a retry, a countdown, and remote control."""

import subprocess
import sys

import redis
from celery import Celery, chord

from halves import URL, expect, until, write_through_kill

app = Celery("celery_app", broker=URL, backend=URL)


@app.task
def square(n):
    return n * n


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def flaky(task):
    if task.request.retries == 0:
        raise task.retry(countdown=0.1)
    return task.request.retries


def ping():
    # After a broken connection, Celery resends tasks, but not broadcasts such as this ping.
    try:
        return app.control.ping(limit=1)
    except redis.ConnectionError:
        return False


def run_tasks():
    results = [square.delay(n) for n in range(20)]
    expect([result.get(timeout=30) for result in results], [n * n for n in range(20)])
    expect((square.s(2) | square.s()).delay().get(timeout=30), 16)
    expect(chord(square.s(n) for n in (3, 4))(total.s()).get(timeout=30), 25)
    expect(square.apply_async([5], countdown=0.2, priority=6).get(timeout=30), 25)
    expect(flaky.delay().get(timeout=30), 1)
    until("the worker's answer to a broadcast", ping)


if __name__ == "__main__":
    worker = [sys.executable, "-m", "celery", "-q", "-A", "celery_app", "worker", "--concurrency", "2"]
    subprocess.Popen(worker, stdin=subprocess.DEVNULL)
    run_tasks()
    kept = square.delay(9)
    until("a result", kept.ready)

    # No worker takes tasks from this queue.
    write_through_kill(
        lambda: square.apply_async([1], queue="parked", argsrepr="in-flight", ignore_result=True),
        lambda: redis.Redis.from_url(URL).llen("parked"),
    )

    run_tasks()
    expect(app.AsyncResult(kept.id).get(timeout=30), 81)
