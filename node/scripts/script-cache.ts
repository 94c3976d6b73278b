/**
 * The texts of the scripts that this node knows, by table. Where they take too much memory, the table that has most gives some
 * up: those that only EVAL has sent before those of SCRIPT LOAD, and among them the one that has gone unused longest.
 */

import { hash } from "node:crypto";
import type { ScriptFlag } from "../lua/script-flags.ts";
import { cacheLimitBytes, MAX_SOURCE_BYTES } from "./limits.ts";
import { readScriptFlags } from "./shebang.ts";

/** Counted for each script beside its text. */
const SCRIPT_BYTES = 512;

export interface Script {
  readonly sha: string;
  /** One character for each byte. */
  readonly body: string;
  /** Undefined without a shebang. */
  readonly flags: readonly ScriptFlag[] | undefined;
  /** It came by SCRIPT LOAD. */
  isLoaded: boolean;
  /** Since eviction has last passed it. */
  isUsed: boolean;
  /** Resolves when the other nodes have it; undefined once they do. */
  sharing: Promise<void> | undefined;
}

/** A script that is in no cache yet, or the error of its first line. */
export function createScript(body: string, isLoaded: boolean): Script | string {
  if (body.length > MAX_SOURCE_BYTES) return `ERR Script is longer than ${MAX_SOURCE_BYTES} bytes`;
  const flags = readScriptFlags(body);
  if (typeof flags === "string") return flags;
  return { sha: hash("sha1", Buffer.from(body, "latin1")), body, flags, isLoaded, isUsed: false, sharing: undefined };
}

class TableScripts {
  readonly bySha = new Map<string, Script>();
  readonly byBody = new Map<string, Script>();
  /** In the order of eviction. */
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

  /** Gives the script that is kept, which is an earlier one if that has the same text. */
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

  /** Gives a function that shows whether the table's scripts were flushed since this call. */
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
