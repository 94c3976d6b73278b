/**
 * CONFIG GET and SET. There are three kinds of parameters:
 * - Live parameters change this node, through `apply`.
 * - Fixed parameters are read-only.
 * - Redis's tuning parameters for encodings and memory are stored and returned, but have no effect.
 *   Clients and test suites set them.
 *
 * A new value lasts until the process ends, or until the cluster declares another value (node/member/live-options.ts).
 * Permanent settings belong in the cluster's manifest.
 */

import { matchesPattern } from "../commands/argument-texts.ts";
import type { ConfigParameters } from "../commands/session.ts";

export interface Parameter {
  readonly name: string;
  readonly value: string;
  /** Returns the current value, in place of `value`. For parameters whose value is not known in advance. */
  readonly read?: () => string;
  readonly kind: "number" | "memory" | "memoryOrPercent" | "yesno" | "text";
  /** Validates a new value. Returns the reason why it is invalid, or undefined. */
  readonly check?: (value: string) => string | undefined;
  /** Puts a validated value into effect. */
  readonly apply?: (value: string) => void;
  /** Cannot be set. */
  readonly isFixed?: boolean;
  /** If true, CONFIG GET returns the parameter only for its exact name, and never for a pattern. */
  readonly isHidden?: boolean;
  /** Another name of the same parameter. */
  readonly alias?: string;
}

/** Redis's tuning parameters, with Redis's defaults. CONFIG SET accepts them and CONFIG GET returns them, but they have no effect. */
const REDIS_TUNING: readonly Parameter[] = [
  { name: "hash-max-listpack-entries", value: "512", kind: "number", alias: "hash-max-ziplist-entries" },
  { name: "hash-max-listpack-value", value: "64", kind: "memory", alias: "hash-max-ziplist-value" },
  { name: "list-max-listpack-size", value: "-2", kind: "number", alias: "list-max-ziplist-size" },
  { name: "list-compress-depth", value: "0", kind: "number" },
  { name: "set-max-intset-entries", value: "512", kind: "number" },
  { name: "set-max-listpack-entries", value: "128", kind: "number" },
  { name: "set-max-listpack-value", value: "64", kind: "memory" },
  { name: "zset-max-listpack-entries", value: "128", kind: "number", alias: "zset-max-ziplist-entries" },
  { name: "zset-max-listpack-value", value: "64", kind: "memory", alias: "zset-max-ziplist-value" },
  { name: "hll-sparse-max-bytes", value: "3000", kind: "memory" },
  { name: "stream-node-max-bytes", value: "4096", kind: "memory" },
  { name: "stream-node-max-entries", value: "100", kind: "number" },
  { name: "active-expire-effort", value: "1", kind: "number" },
  { name: "activerehashing", value: "yes", kind: "yesno" },
  { name: "activedefrag", value: "no", kind: "yesno" },
  { name: "lazyfree-lazy-eviction", value: "no", kind: "yesno" },
  { name: "lazyfree-lazy-expire", value: "no", kind: "yesno" },
  { name: "lazyfree-lazy-server-del", value: "no", kind: "yesno" },
  { name: "lazyfree-lazy-user-del", value: "no", kind: "yesno" },
  { name: "lazyfree-lazy-user-flush", value: "no", kind: "yesno" },
  { name: "max-new-connections-per-cycle", value: "10", kind: "number", isHidden: true },
  { name: "max-new-tls-connections-per-cycle", value: "1", kind: "number", isHidden: true },
  { name: "hide-user-data-from-log", value: "yes", kind: "yesno", isHidden: true },
  { name: "locale-collate", value: "", kind: "text", isHidden: true },
  { name: "hz", value: "10", kind: "number" },
  { name: "dynamic-hz", value: "yes", kind: "yesno" },
  { name: "maxmemory", value: "0", kind: "memory" },
  { name: "maxmemory-policy", value: "noeviction", kind: "text" },
  { name: "maxmemory-samples", value: "5", kind: "number" },
  { name: "lfu-log-factor", value: "10", kind: "number" },
  { name: "lfu-decay-time", value: "1", kind: "number" },
  { name: "latency-tracking", value: "yes", kind: "yesno" },
  { name: "close-on-replica-write", value: "yes", kind: "yesno" },
  { name: "min-replicas-to-write", value: "0", kind: "number", alias: "min-slaves-to-write" },
  { name: "min-replicas-max-lag", value: "10", kind: "number", alias: "min-slaves-max-lag" },
  { name: "repl-ping-replica-period", value: "10", kind: "number", alias: "repl-ping-slave-period" },
  { name: "repl-diskless-sync", value: "yes", kind: "yesno" },
  { name: "repl-diskless-sync-delay", value: "5", kind: "number" },
  { name: "repl-backlog-size", value: "1048576", kind: "memory" },
  { name: "auto-aof-rewrite-percentage", value: "100", kind: "number" },
  { name: "auto-aof-rewrite-min-size", value: "67108864", kind: "memory" },
  { name: "aof-use-rdb-preamble", value: "yes", kind: "yesno" },
  { name: "no-appendfsync-on-rewrite", value: "no", kind: "yesno" },
  { name: "stop-writes-on-bgsave-error", value: "yes", kind: "yesno" },
  { name: "rdbcompression", value: "yes", kind: "yesno" },
  { name: "rdb-key-save-delay", value: "0", kind: "number", isHidden: true },
  { name: "key-load-delay", value: "0", kind: "number", isHidden: true },
  { name: "daemonize", value: "no", kind: "yesno", isFixed: true },
  { name: "replicaof", value: "", kind: "text", isFixed: true, alias: "slaveof" },
  { name: "sanitize-dump-payload", value: "no", kind: "text" },
  { name: "save", value: "", kind: "text" },
  { name: "loglevel", value: "notice", kind: "text" },
  { name: "proto-max-bulk-len", value: "536870912", kind: "memory" },
  { name: "client-query-buffer-limit", value: "1073741824", kind: "memory" },
  { name: "replica-serve-stale-data", value: "yes", kind: "yesno", alias: "slave-serve-stale-data" },
];

const MEMORY = /^(\d+)(k|kb|m|mb|g|gb|b)?$/i;
const UNITS: Readonly<Record<string, number>> = {
  "": 1,
  b: 1,
  k: 1e3,
  kb: 1024,
  m: 1e6,
  mb: 1024 ** 2,
  g: 1e9,
  gb: 1024 ** 3,
};

/** Parses a size as redis.conf writes it (`100`, `1kb`, `64mb`). Returns bytes, or undefined if the text is not a size. */
export function parseMemory(text: string): number | undefined {
  const match = MEMORY.exec(text);
  return match ? Number(match[1]) * (UNITS[(match[2] ?? "").toLowerCase()] ?? 1) : undefined;
}

/** Returns a `check` that accepts numbers or sizes from `min` to `max`, inclusive. */
export function between(min: number, max: number): (value: string) => string | undefined {
  return (value) =>
    Number(value) >= min && Number(value) <= max ? undefined : `argument must be between ${min} and ${max} inclusive`;
}

export class Config implements ConfigParameters {
  readonly #parameters = new Map<string, Parameter>();
  readonly #values = new Map<string, string>();

  /** @param own This node's live and fixed parameters. They override entries of REDIS_TUNING with the same name. */
  constructor(own: readonly Parameter[]) {
    for (const parameter of [...REDIS_TUNING, ...own]) {
      this.#parameters.set(parameter.name, parameter);
      this.#values.set(parameter.name, parameter.value);
      if (parameter.alias !== undefined) this.#parameters.set(parameter.alias, parameter);
    }
  }

  get(patterns: readonly string[]): ReadonlyMap<string, string> {
    const found = new Map<string, string>();
    for (const wanted of patterns.map((text) => text.toLowerCase())) {
      const pattern = Buffer.from(wanted);
      for (const [name, parameter] of this.#parameters) {
        if (parameter.isHidden === true ? name === wanted : matchesPattern(pattern, name))
          found.set(name, parameter.read?.() ?? this.#values.get(parameter.name) ?? "");
      }
    }
    return found;
  }

  set(changes: readonly (readonly [name: string, value: string])[]): string | undefined {
    const accepted: [Parameter, string][] = [];
    const seen = new Set<Parameter>();
    for (const [name, given] of changes) {
      const parameter = this.#parameters.get(name.toLowerCase());
      if (parameter === undefined) {
        return `ERR Unknown option or number of arguments for CONFIG SET - '${name.slice(0, 128)}'`;
      }
      const failed = (why: string) => `ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`;
      if (seen.has(parameter)) return failed("duplicate parameter");
      if (parameter.isFixed) return failed("can't set immutable config");
      const value = normalize(parameter, given);
      if (typeof value !== "string") return failed(value.error);
      const error = parameter.check?.(value);
      if (error !== undefined) return failed(error);
      seen.add(parameter);
      accepted.push([parameter, value]);
    }
    for (const [parameter, value] of accepted) {
      this.#values.set(parameter.name, value);
      parameter.apply?.(value);
    }
    return undefined;
  }
}

/** Returns the value in the form that CONFIG GET shows, or an error if it is malformed. */
function normalize(parameter: Parameter, given: string): string | { readonly error: string } {
  switch (parameter.kind) {
    case "text":
      return given;
    case "yesno": {
      const value = given.toLowerCase();
      return value === "yes" || value === "no" ? value : { error: "argument must be 'yes' or 'no'" };
    }
    case "number":
      return /^-?\d{1,15}$/.test(given)
        ? String(Number(given))
        : { error: "argument couldn't be parsed into an integer" };
    case "memoryOrPercent":
      if (!/^\d{1,9}%$/.test(given)) return normalizeMemory(given, "memory or percent");
      return Number.parseInt(given, 10) <= 100 ? given : { error: "percentage argument must be less or equal to 100" };
    case "memory":
      return normalizeMemory(given);
  }
}

function normalizeMemory(given: string, kind = "memory"): string | { readonly error: string } {
  const bytes = parseMemory(given);
  return bytes === undefined ? { error: `argument must be a ${kind} value` } : String(bytes);
}
