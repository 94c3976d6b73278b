/** Sends the replicator's report to the manager at a fixed interval, whatever the replicator is doing. */

import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import {
  STANDBY_REPORT_INTERVAL_MS,
  type StandbyReply,
  type StandbyReport,
} from "../../../node/meta/api/standby-api.ts";
import type { StandbyManager } from "../ports.ts";
import { pause, runWithin } from "./waits.ts";

const REPORT_TIMEOUT_MS = 10_000;

export interface ReporterDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly manager: StandbyManager;
  readonly readReport: () => StandbyReport;
  readonly onReply: (reply: StandbyReply) => void;
}

export class Reporter {
  readonly #deps: ReporterDeps;
  #pause = new AbortController();
  #reply: StandbyReply | undefined;
  #failure: string | undefined;

  constructor(deps: ReporterDeps) {
    this.#deps = deps;
  }

  /** The manager's reply to the last report. Undefined if that report failed. */
  get reply(): StandbyReply | undefined {
    return this.#reply;
  }

  /** Skips the pause before the next report. */
  reportSoon(): void {
    this.#pause.abort();
  }

  async run(signal: AbortSignal): Promise<void> {
    signal.addEventListener("abort", () => this.reportSoon(), { once: true });
    while (!signal.aborted) {
      this.#pause = new AbortController();
      this.#reply = await this.#send(signal);
      if (this.#reply !== undefined) this.#deps.onReply(this.#reply);
      await pause(this.#deps.clock, STANDBY_REPORT_INTERVAL_MS, this.#pause.signal);
    }
  }

  async #send(signal: AbortSignal): Promise<StandbyReply | undefined> {
    const { clock, logger, manager, readReport } = this.#deps;
    const report = readReport();
    const limit = { timeoutMs: REPORT_TIMEOUT_MS, subject: "The manager", signal };
    try {
      const reply = await runWithin(clock, limit, (callSignal) => manager.report(report, callSignal));
      if (this.#failure !== undefined) logger.info({}, "the manager takes reports again");
      this.#failure = undefined;
      return reply;
    } catch (error) {
      const failure = messageOf(error);
      if (!signal.aborted && failure !== this.#failure) logger.warn({}, `no manager takes the report: ${failure}`);
      this.#failure = failure;
      return undefined;
    }
  }
}
