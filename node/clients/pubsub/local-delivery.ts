/**
 * Pushes messages to this node's subscribers. Each message is encoded once per RESP version.
 * Consecutive messages for the same audience share one buffer.
 */

import { type Protocol, ReplyWriter } from "../../resp/reply.ts";
import { UNMEASURED_MEMORY } from "../../resp/working-memory.ts";
import type { Publication } from "../../shard/changes/announcer.ts";
import type { Audience } from "./audience.ts";

const WORDS = {
  channel: Buffer.from("$7\r\nmessage\r\n"),
  shard: Buffer.from("$8\r\nsmessage\r\n"),
  pattern: Buffer.from("$8\r\npmessage\r\n"),
} as const;

export class LocalDelivery {
  /** The number of messages delivered to subscribers on this node. */
  deliveredCount = 0;
  readonly #out = new ReplyWriter(UNMEASURED_MEMORY, { isLimited: false });
  #audience: Audience | undefined;
  #run: Publication[] = [];

  /** Buffers a message for the audience's local subscribers. The caller must call `flush` before any other work runs. */
  add(audience: Audience, publication: Publication): void {
    if (audience.localCount === 0) return;
    if (audience !== this.#audience) this.flush();
    this.#audience = audience;
    this.#run.push(publication);
  }

  flush(): void {
    const audience = this.#audience;
    if (audience?.local === undefined) return;
    let asArrays: Buffer | undefined;
    let asPushes: Buffer | undefined;
    for (const hearer of audience.local) {
      if (hearer.protocol === 2) {
        asArrays ??= this.#encode(audience, 2);
        hearer.push(asArrays);
      } else {
        asPushes ??= this.#encode(audience, 3);
        hearer.push(asPushes);
      }
    }
    this.deliveredCount += this.#run.length * audience.local.size;
    this.#audience = undefined;
    this.#run = [];
  }

  #encode({ kind, name }: Audience, protocol: Protocol): Buffer {
    const out = this.#out;
    const pattern = kind === "pattern" ? Buffer.from(name, "latin1") : undefined;
    out.protocol = protocol;
    for (const { channel, message } of this.#run) {
      out.push(pattern === undefined ? 3 : 4);
      out.raw(WORDS[kind]);
      if (pattern !== undefined) out.bulk(pattern);
      out.bulk(channel);
      out.bulk(message);
    }
    const written = out.buf.subarray(0, out.length);
    const bytes = out.isBufferDisposable ? written : Buffer.from(written);
    out.clear();
    return bytes;
  }
}
