"""RQ with workers and a scheduler: jobs with results, a dependency, a retry, a failure, and a scheduled job."""

import subprocess
import sys
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker, get_current_job

from halves import URL, expect, until, write_through_kill


def square(n):
    return n * n


def flaky():
    if get_current_job().retries_left > 0:
        raise RuntimeError("the first attempt fails")
    return "second attempt"


def start_worker(*arguments):
    command = [sys.executable, "-m", "rq.cli", "worker", "--url", URL, "--quiet", *arguments]
    return subprocess.Popen(command, stdin=subprocess.DEVNULL)


def result_of(job):
    until(f"the job {job.description}", lambda: job.is_finished)
    return job.return_value(refresh=True)


def run_jobs(half):
    jobs = [(urgent if n % 2 else queue).enqueue("rq_app.square", n, result_ttl=3600) for n in range(6)]
    jobs.append(queue.enqueue("rq_app.square", 6, depends_on=jobs[-2:]))
    jobs.append(queue.enqueue_in(timedelta(0), "rq_app.square", 7))
    # Run the scheduler only in bursts. It exits on any error, so a permanent one could die when the leader is killed.
    expect(start_worker("--burst", "--with-scheduler", "default").wait(), 0)
    expect([result_of(job) for job in jobs], [n * n for n in range(8)])
    expect(result_of(queue.enqueue("rq_app.flaky", retry=Retry(max=1))), "second attempt")
    broken = queue.enqueue("rq_app.square", "no number")
    until("the failure", lambda: broken.is_failed)
    expect(queue.failed_job_registry.count, half)
    return jobs


if __name__ == "__main__":
    redis = Redis.from_url(URL)
    urgent, queue = Queue("urgent", connection=redis), Queue(connection=redis)
    workers = [start_worker("urgent", "default")]
    first = run_jobs(1)
    # A worker with a single queue waits in BLMOVE instead of BLPOP. Start several, so that some probably use a forwarding node.
    singles = [Queue(f"single-{n}", connection=redis) for n in range(3)]
    for single in singles:
        workers.append(start_worker(single.name))
        expect(result_of(single.enqueue("rq_app.square", 2)), 4)
    # A worker ends if its connection breaks while it finishes a job.
    until("idle workers", lambda: [worker.get_state() for worker in Worker.all(redis)] == ["idle"] * 4)

    parked = Queue("parked", connection=redis)
    write_through_kill(lambda: parked.enqueue("rq_app.square", 1, description="in-flight"), lambda: parked.count)

    run_jobs(2)
    expect([worker.poll() for worker in workers], [None] * 4)
    expect([result_of(single.enqueue("rq_app.square", 3)) for single in singles], [9] * 3)
    expect(queue.fetch_job(first[4].id).return_value(), 16)
    expect((urgent.count, queue.count), (0, 0))
