/**
 * Reports the node's availability zone with Valkey's field names,
 * so that clients can choose a nearby replica (docs/develop/zones.md).
 * INFO and HELLO show the zone only if the node has one.
 * CLUSTER SHARDS never does, because clients may reject unknown fields there.
 */

import type { Parameter } from "./config.ts";

export interface ZoneSource {
  /** "" or absent: the node has no zone. */
  readonly zone?: () => string;
}

/** Returns the node's zone, or "". Line breaks become spaces, because they would split the line in INFO. */
export function zoneOf({ zone }: ZoneSource): string {
  return zone?.().replaceAll(/[\r\n]/g, " ") ?? "";
}

/** Returns the `availability_zone` field of INFO server, if the node has a zone. */
export function zoneLines(source: ZoneSource): Readonly<Record<string, string>> {
  const zone = zoneOf(source);
  return zone === "" ? {} : { availability_zone: zone };
}

/**
 * Returns the CONFIG parameter `availability-zone`.
 * It is read-only, because it must stay equal to the zone by which replicas are placed.
 * Setting its present value succeeds, so that a tool can write back what CONFIG GET gave it.
 */
export function zoneParameter(source: ZoneSource): Parameter {
  const read = () => zoneOf(source);
  const check = (value: string) => (value === read() ? undefined : "can't set immutable config");
  return { name: "availability-zone", value: "", read, kind: "text", check };
}
