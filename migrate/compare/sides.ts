/** The two servers of a comparison, and the description of a difference between them. */

import { hash } from "node:crypto";
import type { Side } from "../../operator/redis/address.ts";
import type { Server } from "../../operator/redis/server.ts";
import type { ServerFacts } from "../../operator/redis/survey.ts";
import { formatNumber } from "../../operator/redis/writer/progress.ts";

export interface CompareEnd {
  readonly server: Server;
  readonly facts: ServerFacts;
}

export type Both<Item> = Readonly<Record<Side, Item>>;

/** A name, truncated for the output. Full names could take too much memory, because thousands of differences are kept at once. */
export interface CutName {
  readonly head: Buffer;
  readonly sizeBytes: number;
}

export interface Difference {
  readonly kind: "different";
  /** A `missing` key is only in the source, and an `extra` key only in the target. */
  readonly aspect: "missing" | "extra" | "type" | "value" | "expiry" | "groups";
  /** Describes the difference for the user, without naming the key. Names and values in it are quoted and shortened. */
  readonly text: string;
  /** The field, member, group, list index, byte offset or stream id that differs. */
  readonly element?: CutName | undefined;
  /** A hash of the difference. If a later comparison gives the same hash, the differing part has not changed in between. */
  readonly fingerprint: string;
  /** How much later the key expires in the target. It varies a little between comparisons, so the fingerprint omits it. */
  readonly expiryGapMs?: number;
}

export const SIDES = ["source", "target"] as const;

const MAX_PLAIN_NAME_BYTES = 64;
const MAX_HEAD_BYTES = 1024;

/**
 * Creates a Difference, with a fingerprint that shows whether a later comparison finds the same one.
 * @param values the complete differing values, for the fingerprint. Pass them if `text` may have shortened them.
 */
export function differ(
  aspect: Difference["aspect"],
  text: string,
  { element, values = [] }: { element?: Buffer | string; values?: readonly Buffer[] } = {},
): Difference {
  const fingerprint = hash("sha256", [text, ...values.map(identityOf)].join("\n"), "base64");
  return {
    kind: "different",
    aspect,
    text,
    element: element === undefined ? undefined : cutName(typeof element === "string" ? Buffer.from(element) : element),
    fingerprint,
  };
}

export function cutName(name: Buffer): CutName {
  return { head: Buffer.from(name.subarray(0, MAX_HEAD_BYTES)), sizeBytes: name.length };
}

export function mapBoth<Item>(make: (side: Side) => Item): Both<Item> {
  return { source: make("source"), target: make("target") };
}

/** Asks both sides at the same time. */
export async function askBoth<Item>(ask: (side: Side) => Promise<Item>): Promise<Both<Item>> {
  const [source, target] = await Promise.all([ask("source"), ask("target")]);
  return { source, target };
}

export function otherSide(side: Side): Side {
  return side === "source" ? "target" : "source";
}

/** Returns a text such as `1 in the source, 2 in the target`. */
export function contrast<Item>({ source, target }: Both<Item>, show: (item: Item) => string = String): string {
  return `${show(source)} in the source, ${show(target)} in the target`;
}

/** Returns a text such as `950 ms` or `3,600 s`. */
export function formatSpan(spanMs: number): string {
  return spanMs < 10_000 ? `${formatNumber(spanMs)} ms` : `${formatNumber(spanMs / 1000)} s`;
}

/**
 * Returns a short Map key for `name`: the name itself, or the digest of a long name.
 * A digest starts with U+0100, so it cannot collide with a Latin-1 name.
 */
export function identityOf(name: Buffer): string {
  return name.length <= MAX_PLAIN_NAME_BYTES ? name.toString("latin1") : `\u0100${hash("sha256", name, "base64")}`;
}
