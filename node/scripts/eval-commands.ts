/**
 * EVAL and EVALSHA. A script that is new to this node is sent to all live nodes before it runs. If EVALSHA misses the local
 * cache, the node asks the others for the script. EVALSHA therefore works on any node, as long as one live node has the script.
 */

import { ERRORS } from "../resp/error-texts.ts";
import type { Workplace } from "./sandboxes.ts";
import { createScript, type Script, ScriptCache } from "./script-cache.ts";
import { asProgram, checkFlags, readKeyCount } from "./script-checks.ts";
import type { ScriptRunner } from "./script-runner.ts";

const SHA_LENGTH = 40;
const NO_SCRIPT = "NOSCRIPT No matching script. Please use EVAL.";
const COMPILE_TIMEOUT = "ERR Error compiling script (new function): it takes too long";

/** Exchanges scripts with the other nodes. The promises never reject. */
export interface ScriptSharing {
  readonly hasPeers: boolean;
  /** Sends a script to all live nodes. Resolves once they have it, or after a short timeout. */
  share(table: number, script: Script): Promise<unknown>;
  /**
   * Asks the other live nodes for a script, and caches it here if one has it.
   * Resolves when the search ends, even without a result.
   */
  search(table: number, sha: string): Promise<void>;
}

export class EvalCommands {
  readonly cache = new ScriptCache();
  readonly #runner: ScriptRunner;
  readonly #peers: ScriptSharing;

  constructor(runner: ScriptRunner, peers: ScriptSharing) {
    this.#runner = runner;
    this.#peers = peers;
  }

  /** Returns the implementation of EVAL, EVALSHA, EVAL_RO or EVALSHA_RO. */
  program({ isBySha, isReadOnly }: { isBySha: boolean; isReadOnly: boolean }) {
    return asProgram((run, argv, reply) => {
      const keyCount = isBySha && argv.lengthOf(1) !== SHA_LENGTH ? NO_SCRIPT : readKeyCount(argv, ERRORS.notInteger);
      if (typeof keyCount === "string") return keyCount;
      const { table } = run;
      const script = isBySha
        ? this.#find(table, argv.text(1))
        : (this.cache.byBody(table, argv.text(1)) ?? this.add(table, argv.text(1), false));
      if (typeof script === "string") return script;
      if (script.sharing !== undefined) this.#runner.interrupt({ ready: script.sharing });
      script.isUsed = true;
      const readsOnly = checkFlags(run, script.flags, isReadOnly);
      if (typeof readsOnly === "string") return readsOnly;
      const enter = (place: Workplace) => this.#compile(table, script, place);
      this.#runner.run(run, { kind: "eval", name: script.sha, argv, keyCount, isReadOnly: readsOnly, enter }, reply);
      return undefined;
    });
  }

  /** Compiles and caches a script, and starts sending it to the other nodes. Returns an error text if the script is invalid. */
  add(table: number, body: string, isLoaded: boolean): Script | string {
    const created = createScript(body, isLoaded);
    if (typeof created === "string") return created;
    if (this.cache.bySha(table, created.sha) === undefined) {
      const compiled = this.#runner.sandboxes.use(table, "eval", (place) => this.#compile(table, created, place));
      if (typeof compiled === "string") return compiled;
    }
    const script = this.cache.add(table, created);
    if (this.#peers.hasPeers) {
      script.sharing = this.#peers.share(table, script).then(() => {
        script.sharing = undefined;
      });
    }
    return script;
  }

  /** Drops this node's cached scripts of a table, and their sandbox with any state that they left in it. */
  flush(table: number): void {
    this.cache.flush(table);
    this.#runner.sandboxes.drop(table, "eval");
  }

  #find(table: number, sha: string): Script | string {
    const script = this.cache.bySha(table, sha);
    if (script !== undefined) return script;
    const searched = this.#runner.attendance?.searched;
    if (!this.#peers.hasPeers || searched?.has(sha)) return NO_SCRIPT;
    // Ask the other nodes for the script, and record that in `searched` so that they are asked only once.
    // `searched` exists only after the call was interrupted once. So the first attempt just forces a retry, which then asks.
    searched?.add(sha);
    return this.#runner.interrupt({ ready: searched ? this.#peers.search(table, sha) : Promise.resolve() });
  }

  #compile(table: number, script: Script, place: Workplace): number | string {
    return place.compile(script, () => this.#runner.loadingWorld(table, COMPILE_TIMEOUT));
  }
}
