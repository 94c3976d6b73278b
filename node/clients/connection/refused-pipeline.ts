/**
 * Handles the rest of a pipeline that no longer fits in the node's memory.
 * The remaining commands are read, counted and dropped, so that the client can finish sending.
 * The client then gets the replies of the commands that ran, and one error for each dropped command.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import type { Decoder } from "../../resp/decoder.ts";
import type { Output } from "./output.ts";

/** The client is closed if it reads no output for this long. */
const UNREAD_MS = 10_000;

export class RefusedPipeline {
  readonly error: string;
  /** Dropped commands that are not answered yet. */
  owedCount = 0;
  readonly #decoder: Decoder;
  #timer: Timer | undefined;

  constructor(decoder: Decoder, heldBytes: number) {
    this.#decoder = decoder;
    this.error =
      `OOM the pipeline holds ${heldBytes} bytes of commands and unread replies, the most that this node has memory for. ` +
      "This command and all behind it were not executed: send shorter pipelines, or give the nodes more memory";
  }

  /** Drops the commands received so far, and adds them to `owedCount`. */
  dropCommands(): void {
    const decoder = this.#decoder;
    for (let got = decoder.next(); got === "command" || got === "refused"; got = decoder.next()) this.owedCount++;
    if (decoder.wantedBytes > 0) decoder.refuse(this.error);
  }

  /** Calls `close` once the client has read nothing for too long. */
  watch(output: Output, clock: Clock, close: () => void): void {
    const { sentBytes } = output;
    this.#timer = clock.after(UNREAD_MS, () => {
      if (output.sentBytes === sentBytes && output.awaitsClient) close();
      else this.watch(output, clock, close);
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
