/**
 * This node's cache of script sources, by table. When it is full, it evicts scripts of the table that uses the most memory.
 * Scripts that were only sent with EVAL are evicted before those from SCRIPT LOAD. Within each group, eviction approximates LRU.
 */

import { hash } from "node:crypto";
import type { ScriptFlag } from "../lua/script-flags.ts";
import { cacheLimitBytes, MAX_SOURCE_BYTES } from "./limits.ts";
import { readScriptFlags } from "./shebang.ts";

/** The overhead counted for each script, in addition to its source. */
const SCRIPT_BYTES = 512;

export interface Script {
  readonly sha: string;
  /** The source, as a latin1 string. */
  readonly body: string;
  /** The flags in the script's `#!lua` line. Undefined if it has no such line. */
  readonly flags: readonly ScriptFlag[] | undefined;
  /** Whether the script was added by SCRIPT LOAD. */
  isLoaded: boolean;
  /** The flag for second-chance eviction. It is set when the script runs. Eviction skips a flagged script, and clears the flag. */
  isUsed: boolean;
  /** Pending while the script is being sent to the other nodes. Undefined afterwards. */
  sharing: Promise<void> | undefined;
}

/** Creates a Script without caching it. Returns an error text if the source is too long or its shebang is invalid. */
export function createScript(body: string, isLoaded: boolean): Script | string {
  if (body.length > MAX_SOURCE_BYTES) return `ERR Script is longer than ${MAX_SOURCE_BYTES} bytes`;
  const flags = readScriptFlags(body);
  if (typeof flags === "string") return flags;
  return { sha: hash("sha1", Buffer.from(body, "latin1")), body, flags, isLoaded, isUsed: false, sharing: undefined };
}

class TableScripts {
  readonly bySha = new Map<string, Script>();
  readonly byBody = new Map<string, Script>();
  /** The scripts from EVAL (`sent`) and from SCRIPT LOAD (`loaded`), each in eviction order. */
  readonly sent = new Set<Script>();
  readonly loaded = new Set<Script>();
  sizeBytes = 0;
}

export class ScriptCache {
  sizeBytes = 0;
  evictedCount = 0;
  readonly #tables = new Map<number, TableScripts>();

  get count(): number {
    return this.#tables.values().reduce((sum, { bySha }) => sum + bySha.size, 0);
  }

  bySha(table: number, sha: string): Script | undefined {
    const scripts = this.#tables.get(table)?.bySha;
    return scripts?.get(sha) ?? scripts?.get(sha.toLowerCase());
  }

  byBody(table: number, body: string): Script | undefined {
    return this.#tables.get(table)?.byBody.get(body);
  }

  /** Caches a script and returns the cached entry. If the same source is already cached, that entry is returned. */
  add(table: number, script: Script): Script {
    const scripts = this.#obtain(table);
    const known = scripts.bySha.get(script.sha);
    if (known !== undefined) {
      known.isLoaded ||= script.isLoaded;
      if (known.isLoaded && scripts.sent.delete(known)) scripts.loaded.add(known);
      return known;
    }
    while (this.sizeBytes > 0 && this.sizeBytes + sizeOf(script) > cacheLimitBytes()) this.#evict();
    scripts.bySha.set(script.sha, script);
    scripts.byBody.set(script.body, script);
    (script.isLoaded ? scripts.loaded : scripts.sent).add(script);
    this.#count(scripts, sizeOf(script));
    return script;
  }

  flush(table: number): void {
    this.sizeBytes -= this.#tables.get(table)?.sizeBytes ?? 0;
    this.#tables.delete(table);
  }

  /** Returns a function that tests whether the table's script cache has been flushed since `watchFlushes` was called. */
  watchFlushes(table: number): () => boolean {
    const scripts = this.#obtain(table);
    return () => this.#tables.get(table) !== scripts;
  }

  keepTables(exists: (table: number) => boolean): void {
    for (const table of this.#tables.keys()) if (!exists(table)) this.flush(table);
  }

  #obtain(table: number): TableScripts {
    const scripts = this.#tables.getOrInsertComputed(table, () => new TableScripts());
    return scripts;
  }

  #evict(): void {
    const scripts = this.#tables.values().reduce((most, one) => (one.sizeBytes > most.sizeBytes ? one : most));
    const queue = scripts.sent.size > 0 ? scripts.sent : scripts.loaded;
    for (const script of queue) {
      queue.delete(script);
      if (script.isUsed) {
        script.isUsed = false;
        queue.add(script);
        continue;
      }
      this.evictedCount++;
      scripts.bySha.delete(script.sha);
      scripts.byBody.delete(script.body);
      this.#count(scripts, -sizeOf(script));
      return;
    }
  }

  #count(scripts: TableScripts, changeBytes: number): void {
    scripts.sizeBytes += changeBytes;
    this.sizeBytes += changeBytes;
  }
}

function sizeOf(script: Script): number {
  return script.body.length + SCRIPT_BYTES;
}
