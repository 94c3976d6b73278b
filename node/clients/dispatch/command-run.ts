/** Wraps the dispatch of each command with memory admission, error handling and statistics. */

import type { Argv } from "../../base/argv.ts";
import type { Logger } from "../../base/log.ts";
import { failureText, NO_MEMORY } from "../../calls/replies/refusals.ts";
import type { Turn } from "../../calls/scheduling/turn.ts";
import type { Decoder } from "../../resp/decoder.ts";
import type { Statistics } from "../admin/statistics.ts";
import type { Client, DispatchResult } from "../client.ts";
import type { Admission } from "../connection/admission.ts";
import type { Dispatcher } from "./dispatcher.ts";

const MINUS = 45;

export interface CommandRunDeps {
  readonly dispatcher: Dispatcher;
  readonly turn: Turn;
  readonly log: Logger;
  readonly statistics: Statistics;
}

export class CommandRun {
  readonly #client: Client;
  readonly #decoder: Decoder;
  readonly #admission: Admission;
  readonly #deps: CommandRunDeps;

  constructor(
    client: Client,
    parts: { readonly decoder: Decoder; readonly admission: Admission },
    deps: CommandRunDeps,
  ) {
    this.#client = client;
    this.#decoder = parts.decoder;
    this.#admission = parts.admission;
    this.#deps = deps;
  }

  /** Dispatches a command whose reply is to begin at `mark`. */
  dispatch(argv: Argv, mark: number): DispatchResult {
    if (this.#admission.isNeeded(argv, this.#decoder.heldBytes)) {
      const result = this.#admission.admit(argv);
      if (result === "wait") return "retry";
      if (result === "refuse") return this.refuse(NO_MEMORY);
    }
    try {
      return this.#deps.dispatcher.dispatch(this.#client, argv);
    } catch (error) {
      const { turn, dispatcher, log } = this.#deps;
      turn.reply.rewind(mark);
      turn.reply.end();
      turn.reply.error(failureText(error, log.child({ command: dispatcher.plan?.command.name })));
      return "done";
    }
  }

  /**
   * Whether the last dispatched command could have used stored data.
   * False if it was queued or refused, or if it concerns only the connection or the node.
   */
  get mayUseData(): boolean {
    const command = this.#deps.dispatcher.plan?.command;
    return command !== undefined && (command.usesData || command.isExec);
  }

  /** Counts the command whose reply has just been written from `mark` on. */
  count(mark: number, elapsedMs: number): void {
    const { dispatcher, turn, statistics } = this.#deps;
    const { buf, length } = turn.reply;
    this.#admission.noteReply(length - mark);
    const { plan } = dispatcher;
    const isError = length > mark && buf[mark] === MINUS;
    const error = isError ? statistics.countError(buf.subarray(mark, length), this.#client, plan) : undefined;
    if (plan === undefined) return;
    if (statistics.count(plan, elapsedMs, error)) statistics.countTimed(this.#client, plan, elapsedMs);
    if (elapsedMs >= statistics.slowMs && plan.command.isSlowLogged) {
      statistics.noteSlow(this.#client, { plan, argv: this.#decoder.argv }, elapsedMs);
    }
  }

  /** Replies with the error `text` instead of dispatching the command. Inside MULTI, this also makes EXEC fail. */
  refuse(text: string): DispatchResult {
    this.#client.session.transaction.spoil();
    // `dispatcher.plan` still refers to the previous command. Clear it, so that the statistics do not count that command twice.
    this.#deps.dispatcher.plan = undefined;
    this.#deps.turn.reply.error(text);
    return "done";
  }
}
