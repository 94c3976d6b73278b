/**
 * One table's jobs in the backlog, in two FIFO queues. `heavy` holds slow commands. `small` holds cheap commands, which wait only
 * because the table has used up its share of the thread. The two queues get equal parts of the table's time.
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
