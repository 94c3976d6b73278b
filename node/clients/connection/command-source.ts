/**
 * Supplies a connection's next command. That is a deferred command to retry, a dropped command that is owed an error, or the next
 * command from the decoder.
 */

import type { Decoded, Decoder } from "../../resp/decoder.ts";
import type { Client } from "../client.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { RefusedPipeline } from "./refused-pipeline.ts";

/** Once this much input is buffered behind a waiting command, further input goes into the decoder's block queue. */
const QUEUED_INPUT_BYTES = 1024 * 1024;

export class CommandSource {
  readonly decoder: Decoder;
  /**
   * Whether work is pending before the next command can be decoded. Either the current command must be retried, or dropped
   * commands still need their error replies.
   */
  isDeferred = false;
  /** Whether read commands are skipped. Set once the socket is closed, because nobody would see their replies. */
  skipsReads = false;
  refused: RefusedPipeline | undefined;
  readonly #client: Client;
  readonly #dispatcher: Dispatcher;
  /** The bytes received since a command began to wait for a leader. The commands in these bytes get a new wait deadline. */
  #laterBytes = 0;
  /** The number of unfinished commands, including the current one, whose keys have been prefetched. */
  #peekedCount = 0;

  constructor(client: Client, decoder: Decoder, dispatcher: Dispatcher) {
    this.#client = client;
    this.decoder = decoder;
    this.#dispatcher = dispatcher;
  }

  get hasMore(): boolean {
    return this.isDeferred || this.decoder.bufferedBytes > 0;
  }

  /** @param isReady whether the connection will execute the chunk at once. */
  feed(chunk: Buffer, isReady: boolean): void {
    if (isReady || this.decoder.bufferedBytes < QUEUED_INPUT_BYTES) this.decoder.feed(chunk);
    else this.decoder.enqueue(chunk);
    if (this.#client.session.lane.waitDeadlineMs !== 0) this.#laterBytes += chunk.length;
    if (this.refused !== undefined) this.#dropCommands(this.refused);
  }

  next(): Decoded {
    if (this.isDeferred) {
      this.isDeferred = this.refused !== undefined && --this.refused.owedCount > 0;
      return this.refused === undefined ? "command" : "refused";
    }
    const { decoder } = this;
    const { session } = this.#client;
    do {
      decoder.limits = session.limits;
      const got = decoder.next();
      if (got !== "command") return got;
    } while (this.skipsReads && this.#dispatcher.isRead(decoder.argv));
    if (this.#peekedCount > 0) this.#peekedCount--;
    // Reset the deadline for finding a slot's leader only if this command arrived later than the previous one.
    // Commands that arrived together share one deadline. With one each, a long pipeline could wait for minutes.
    if (this.#laterBytes > decoder.bufferedBytes && session.lane.isIdle) {
      this.#laterBytes = 0;
      session.lane.waitDeadlineMs = 0;
    }
    return "command";
  }

  /**
   * Prefetches the keys of the pipelined commands.
   * Called after a command has waited for the disk, since the next ones probably would too.
   */
  readAhead(): void {
    if (this.#peekedCount > 0 || this.decoder.bufferedBytes === 0) return;
    this.#peekedCount = 1 + this.#dispatcher.peek(this.#client, this.decoder);
  }

  /** Discards all remaining commands without running them. The result counts them, so that each can be sent an error reply. */
  refuseRest(heldBytes: number): RefusedPipeline {
    this.refused = new RefusedPipeline(this.decoder, heldBytes);
    if (this.isDeferred) this.refused.owedCount++;
    this.#dropCommands(this.refused);
    return this.refused;
  }

  #dropCommands(refused: RefusedPipeline): void {
    refused.dropCommands();
    this.isDeferred = refused.owedCount > 0;
  }
}
