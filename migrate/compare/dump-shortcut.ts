/**
 * A fast path that compares two small collections by their DUMP payloads, without parsing their elements.
 * Equal payloads prove equal values. Unequal payloads prove nothing, because the encoding or the order of elements may differ.
 * So if the fast path mostly fails for a data type, it is only rarely tried for that type.
 */

import type { Side } from "../../operator/redis/address.ts";
import type { Command } from "../../operator/redis/command-socket.ts";
import type { ByteBudget } from "../import/byte-budget.ts";
import { toOtherWay } from "../import/dump-copier.ts";
import { MEMORY_SAMPLES } from "../import/preflight.ts";
import { askBoth, type Both, type CompareEnd, SIDES } from "./sides.ts";

const MAX_VALUE_BYTES = 256 * 1024;
const SPARE_BYTES = 16 * 1024;
/** The size of a DUMP payload's trailer, which has the RDB version and the checksum. The comparison ignores it. */
const TRAILER_BYTES = 10;
/**
 * Each data type has a balance of credits that decides whether the comparison by DUMP is tried.
 * It starts at `first`, and is capped at `most`. An attempt costs one credit, and a success earns two.
 * Every key also earns `passedOver`. So even after constant failures, one key in 64 is still tried.
 */
const CREDITS = { first: 16, most: 2000, passedOver: 1 / 64 };

export class DumpShortcut {
  readonly #ends: Both<CompareEnd>;
  readonly #budget: ByteBudget;
  readonly #isPossible: boolean;
  readonly #creditsByType = new Map<string, number>();

  constructor(ends: Both<CompareEnd>, budget: ByteBudget) {
    this.#ends = ends;
    this.#budget = budget;
    // Never use DUMP with Kvrocks or the original Pika,
    // because they cannot report beforehand whether a value is too large for it.
    this.#isPossible = SIDES.every((side) => !["Kvrocks", "Pika"].includes(ends[side].facts.product));
  }

  async provesEqual(key: Buffer, type: string): Promise<boolean> {
    if (!this.#isPossible) return false;
    if (this.#earn(type, CREDITS.passedOver) < 1) return false;
    this.#earn(type, -1);
    const isEqual = await this.#comparePayloads(key);
    if (isEqual) this.#earn(type, 2);
    return isEqual;
  }

  #earn(type: string, credits: number): number {
    const sum = Math.min((this.#creditsByType.get(type) ?? CREDITS.first) + credits, CREDITS.most);
    this.#creditsByType.set(type, sum);
    return sum;
  }

  async #comparePayloads(key: Buffer): Promise<boolean> {
    const ask = (command: Command, maxBytes?: number) =>
      askBoth((side: Side) => this.#ends[side].server.call(command, maxBytes).catch(toOtherWay));
    const sizes = await ask(["MEMORY", "USAGE", key, "SAMPLES", MEMORY_SAMPLES]);
    if (typeof sizes.source !== "number" || typeof sizes.target !== "number") return false;
    const sizeBytes = Math.max(sizes.source, sizes.target);
    if (sizeBytes > MAX_VALUE_BYTES) return false;
    const maxBytes = 2 * sizeBytes + SPARE_BYTES;
    return await this.#budget.within(2 * maxBytes, async () => {
      const { source, target } = await ask(["DUMP", key], maxBytes);
      if (!Buffer.isBuffer(source) || !Buffer.isBuffer(target) || source.length <= TRAILER_BYTES) return false;
      return source.subarray(0, -TRAILER_BYTES).equals(target.subarray(0, -TRAILER_BYTES));
    });
  }
}
