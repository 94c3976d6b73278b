/** The data of the prefix benchmark: 100 keys `user:<id>:<nn>` per user, and a write load on keys that sort between them. */

import { once } from "node:events";
import { connect } from "node:net";
import type { Word } from "../../support/clients/resp-client.ts";
import { encodeText, RespClient } from "../../support/clients/resp-client.ts";
import { pause } from "../harness/server-process.ts";

export const KEYS_PER_USER = 100;
const VALUE = "x".repeat(100);
const ID_DIGITS = 8;
/** A prime larger than any user count, so that its multiples modulo that count visit each user exactly once. */
const STRIDE = 15_485_863;
const FILL_CONNECTIONS = 4;
const FILL_BATCH = 1000;
const OK_BYTES = "+OK\r\n".length;
const WRITE_EVERY_MS = 10;
/** The write load deletes each key after this many batches, which is long enough for the key to be flushed. */
const LIFE_BATCHES = 500;

export function prefixOf(user: number): string {
  return `user:${String(user).padStart(ID_DIGITS, "0")}:`;
}

/** Returns the user at `index` in a scattered order that visits every user before it repeats. */
export function userAt(index: number, userCount: number): number {
  return ((index % userCount) * STRIDE) % userCount;
}

export function keysOf(user: number): string[] {
  return Array.from({ length: KEYS_PER_USER }, (_, item) => prefixOf(user) + String(item).padStart(2, "0"));
}

/** Writes the first key of every user, then the second, and so on. This spreads each user's keys over all flushes. */
export async function fill(port: number, userCount: number): Promise<void> {
  const keyCount = userCount * KEYS_PER_USER;
  const template = encodeText(["SET", `${prefixOf(0)}00`, VALUE]);
  const idAt = template.indexOf("user:") + "user:".length;
  let next = 0;
  const send = async () => {
    const socket = connect({ host: "127.0.0.1", port, noDelay: true });
    await once(socket, "connect");
    const replies = socket[Symbol.asyncIterator]();
    const batch = Buffer.from(template.repeat(FILL_BATCH));
    while (next < keyCount) {
      const count = Math.min(FILL_BATCH, keyCount - next);
      for (let i = 0; i < count; i++, next++) {
        const at = i * template.length + idAt;
        writeDigits(batch.subarray(at, at + ID_DIGITS), userAt(next, userCount));
        writeDigits(batch.subarray(at + ID_DIGITS + 1, at + ID_DIGITS + 3), Math.floor(next / userCount));
      }
      socket.write(batch.subarray(0, count * template.length));
      for (let dueBytes = count * OK_BYTES; dueBytes > 0;) {
        const chunk: Buffer | undefined = (await replies.next()).value;
        if (chunk === undefined || chunk.includes("-")) throw new Error(`the fill failed: ${chunk ?? "no reply"}`);
        dueBytes -= chunk.length;
      }
    }
    socket.destroy();
  };
  await Promise.all(Array.from({ length: FILL_CONNECTIONS }, send));
}

function writeDigits(field: Buffer, number: number): void {
  for (let at = field.length - 1, rest = number; at >= 0; at--, rest = Math.floor(rest / 10))
    field[at] = 48 + (rest % 10);
}

/**
 * Creates keys that sort between the users' keys, and deletes each a few seconds later.
 * When the signal aborts, it deletes the remaining ones and stops.
 * @returns the achieved writes per second.
 */
export async function churn(
  { port, userCount }: { readonly port: number; readonly userCount: number },
  perSecond: number,
  signal: AbortSignal,
): Promise<number> {
  const client = await RespClient.connect(port);
  const living: string[][] = [];
  const deletions = (keys: readonly string[] = []): Word[][] => keys.map((key) => ["DEL", key]);
  const batchKeys = Math.ceil((perSecond * WRITE_EVERY_MS) / 1000 / 2);
  const startMs = performance.now();
  let writeCount = 0;
  for (let serial = 0; !signal.aborted;) {
    const keys = Array.from({ length: batchKeys }, () => {
      return `${prefixOf(userAt(7 * ++serial, userCount)).slice(0, -1)}.${serial}`;
    });
    living.push(keys);
    const old = living.length > LIFE_BATCHES ? living.shift() : [];
    writeCount += (await client.askAll([...keys.map((key) => ["SET", key, VALUE]), ...deletions(old)])).length;
    await pause(Math.max(0, startMs + (1000 * writeCount) / perSecond - performance.now()));
  }
  const rate = (1000 * writeCount) / (performance.now() - startMs);
  for (const keys of living) await client.askAll(deletions(keys));
  client.close();
  return rate;
}
