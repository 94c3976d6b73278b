/**
 * Maps a message's type number to its codec and handler. Dialers share one such table, and acceptors another.
 * The type of the handlers is derived from the protocol's message table, so a missing handler is a compile error.
 */

import { ByteReader } from "../base/bytes/byte-reader.ts";
import { OperatingError } from "../base/errors.ts";
import type { ReceivedMessage } from "../wire/frame.ts";
import type { MessageCodec } from "../wire/message-codec.ts";
import { type HandlersOf, type LinkRole, MESSAGES, type MessageName } from "../wire/messages.ts";
import { protocolError } from "../wire/protocol-error.ts";

interface Entry<Source> {
  readonly codec: MessageCodec<unknown>;
  readonly handle: (source: Source, id: number, message: unknown) => void;
}

export class InboundTable<Source> {
  readonly #sender: LinkRole;
  readonly #entries: (Entry<Source> | undefined)[] = new Array(256).fill(undefined);
  readonly #input = new ByteReader(protocolError);

  /** @param sender Which end of the link sends the messages that `handlers` handle. */
  constructor(sender: "dialer", handlers: HandlersOf<"dialer", Source>);
  constructor(sender: "acceptor", handlers: HandlersOf<"acceptor", Source>);
  constructor(sender: LinkRole, handlers: HandlersOf<"dialer", Source> | HandlersOf<"acceptor", Source>) {
    this.#sender = sender;
    for (const [name, handle] of Object.entries(handlers)) {
      const { type, codec } = MESSAGES[name as MessageName];
      this.#entries[type] = { codec: codec as MessageCodec<unknown>, handle: handle as Entry<Source>["handle"] };
    }
  }

  /** Whether this type's codec can read a multi-frame message in pieces, without joining them first. */
  takesPieces(type: number): boolean {
    return this.#entries[type]?.codec.readPieces !== undefined;
  }

  /**
   * Decodes a message and calls its handler. The message may be in pieces only if `takesPieces` is true for its type.
   * @throws OperatingError PeerProtocolError for a malformed message, or a type that the other side must not send.
   */
  dispatch(source: Source, frame: ReceivedMessage): void {
    const entry = this.#entries[frame.type];
    if (entry === undefined) {
      throw protocolError(`a message of type ${frame.type}, which a ${this.#sender} does not send`);
    }
    if (frame.pieces !== undefined) {
      entry.handle(source, frame.id, entry.codec.readPieces?.(frame.pieces));
      return;
    }
    const input = this.#input;
    input.reset(frame.buf, frame.start, frame.end);
    const message = entry.codec.read(input);
    input.finish();
    entry.handle(source, frame.id, message);
  }
}

/** Whether the error was caused by invalid input from a peer. */
export function isProtocolError(error: unknown): boolean {
  return error instanceof OperatingError && error.code === "PeerProtocolError";
}
