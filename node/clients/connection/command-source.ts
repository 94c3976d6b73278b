/** Gives a connection its next command: one that is to be dispatched again, one that was dropped, or the decoder's next. */

import type { Decoded, Decoder } from "../../resp/decoder.ts";
import type { Client } from "../client.ts";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { RefusedPipeline } from "./refused-pipeline.ts";

/** Input behind a command that waits is kept in blocks from this size on. */
const QUEUED_INPUT_BYTES = 1024 * 1024;

export class CommandSource {
  readonly decoder: Decoder;
  /** Whether the decoder's command is to be dispatched again, or dropped commands are still to be answered. */
  isDeferred = false;
  /** Set once the socket is closed, because nobody will see the replies. */
  skipsReads = false;
  refused: RefusedPipeline | undefined;
  readonly #client: Client;
  readonly #dispatcher: Dispatcher;
  /** What came since a command waits for a leader: it waits by itself. */
  #laterBytes = 0;
  /** Commands whose keys were read ahead and that are not over, the current one included. */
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
    // Commands that were sent together wait for leaders together: each by itself would make a long pipeline wait for minutes.
    if (this.#laterBytes > decoder.bufferedBytes && session.lane.isIdle) {
      this.#laterBytes = 0;
      session.lane.waitDeadlineMs = 0;
    }
    return "command";
  }

  /** If a command has had to wait for the disk, those behind it probably will too. */
  readAhead(): void {
    if (this.#peekedCount > 0 || this.decoder.bufferedBytes === 0) return;
    this.#peekedCount = 1 + this.#dispatcher.peek(this.#client, this.decoder);
  }

  /** Drops all commands from here on. Each is still owed an error reply. */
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
