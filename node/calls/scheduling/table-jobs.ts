/**
 * One table's jobs in the backlog. Small commands that wait only for the table's share have a queue of their own, which
 * shares the table's time equally with the queue of heavy commands. Each queue is served in the order of arrival.
 */

import { present } from "../../base/assert.ts";
import { chooseNext, Share } from "../../base/time/fair-share.ts";
import type { TableShare } from "../../base/time/table-shares.ts";

export interface Job {
  /** The job's sequence number across all tables. */
  readonly number: number;
  readonly run: () => void;
}

export class JobQueue {
  readonly share = new Share();
  readonly jobs: Job[] = [];
}

const hasJobs = ({ jobs }: JobQueue): boolean => jobs.length > 0;

export class TableJobs {
  readonly share: TableShare;
  readonly small = new JobQueue();
  readonly heavy = new JobQueue();
  /** Whether the table's most recent command of unknown cost was slow. */
  isSlow = false;
  readonly #queues = [this.small, this.heavy];

  constructor(share: TableShare) {
    this.share = share;
  }

  get oldestNumber(): number {
    const none = Number.POSITIVE_INFINITY;
    return Math.min(this.small.jobs[0]?.number ?? none, this.heavy.jobs[0]?.number ?? none);
  }

  /** Returns the queue to serve next. The caller must take its first job, and charge the job's time to the queue. */
  chooseQueue(): JobQueue {
    return present(chooseNext(this.#queues, hasJobs), "a job of a table that waits");
  }
}
