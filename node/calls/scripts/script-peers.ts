/** Sends and answers the bus messages about scripts (docs/formats/peer-wire.md). */

import { type Clock, delay } from "../../base/clock.ts";
import type { ScriptKind } from "../../lua/sandbox.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import type { EvalCommands, ScriptSharing } from "../../scripts/eval-commands.ts";
import type { FunctionSharing } from "../../scripts/function-commands.ts";
import type { FunctionCopies } from "../../scripts/function-copies.ts";
import { createScript, type Script } from "../../scripts/script-cache.ts";
import { type ScriptMessage, scriptMessageCodec } from "../../wire/bus/scripts.ts";
import type { Bus, Topic } from "../bus.ts";
import type { RunningScript, RunningScripts } from "./running-scripts.ts";
import { SharingQueue } from "./sharing-queue.ts";

const KINDS: readonly ScriptKind[] = ["eval", "function"];
/** The most script hashes in one `exists` message. */
const MAX_ASKED = 10_000;
/**
 * How long the node waits for its peers to confirm that they have received a new script.
 * It uses ten short timers and not one long one, so that a stall of this node cannot use up the whole wait.
 */
const SHARE_WAIT = { roundCount: 10, roundMs: 10 } as const;

/** The parts of this node that handle messages from peers about scripts and functions. */
export interface ScriptPeersDeps {
  readonly clock: Clock;
  readonly bus: Bus;
  readonly running: RunningScripts;
  readonly copies: FunctionCopies;
  readonly evals: () => EvalCommands;
  /** Kills the table's running script on this node. Returns `OK` or an error text, or undefined if no such script is running. */
  readonly kill: (table: TableId, kind: ScriptKind) => string | undefined;
}

export class ScriptPeers implements ScriptSharing, FunctionSharing {
  readonly #deps: ScriptPeersDeps;
  readonly #topic: Topic<ScriptMessage>;
  readonly #sharing = new SharingQueue();

  constructor(deps: ScriptPeersDeps) {
    this.#deps = deps;
    this.#topic = deps.bus.open("scripts", scriptMessageCodec, {
      take: (from, message) => Buffer.from(this.#take(from, message) ?? "", "latin1"),
      greet: (peer) => {
        for (const script of deps.running.own) this.#topic.send(peer, this.#describe(script));
      },
      forget: (peer) => {
        deps.running.remove(peer);
        deps.copies.keepTables(() => false);
      },
    });
  }

  get hasPeers(): boolean {
    return this.#deps.bus.hasPeers;
  }

  /**
   * Sends a new script to the peers, and waits briefly for them to confirm it.
   * A slow peer gets the script later, or asks the other nodes for it.
   */
  share(table: number, { body, isLoaded }: Script): Promise<unknown> {
    const wasFlushed = this.#deps.evals().cache.watchFlushes(table);
    const shared = Promise.withResolvers<void>();
    void this.#sharing.add(table, body.length, () => {
      const content = { texts: [body], numbers: [isLoaded ? 1 : 0] };
      const confirmed = wasFlushed() ? Promise.resolve() : this.#ask("keep", table, content);
      void this.#awaitBriefly(confirmed).then(shared.resolve);
      return confirmed;
    });
    return shared.promise;
  }

  async #awaitBriefly(confirmed: Promise<unknown>): Promise<void> {
    const done = confirmed.then(() => true);
    for (let round = 0; round < SHARE_WAIT.roundCount; round++) {
      if (await Promise.race([done, delay(this.#deps.clock, SHARE_WAIT.roundMs)])) return;
    }
  }

  async search(table: number, sha: string): Promise<void> {
    const wasFlushed = this.#deps.evals().cache.watchFlushes(table);
    const message: ScriptMessage = { kind: "find", table: table as TableId, texts: [sha], numbers: [] };
    const isFound = ({ length }: Buffer) => length > 0;
    const found = (await this.#topic.askAll(message, isFound)).values().find(isFound)?.toString("latin1");
    if (found !== undefined && !wasFlushed()) this.#keep(table, found.slice(1), found.startsWith("1"));
  }

  /** Asks all live peers which of these script SHAs they have, and returns those that any peer has. */
  async findExisting(table: number, shas: readonly string[]): Promise<Set<string>> {
    const existing = new Set<string>();
    for (let first = 0; first < shas.length; first += MAX_ASKED) {
      const texts = shas.slice(first, first + MAX_ASKED);
      const answers = await this.#ask("exists", table, { texts });
      for (const [i, sha] of texts.entries()) if (answers.some((answer) => answer[i] === "1")) existing.add(sha);
    }
    return existing;
  }

  flush(table: number): Promise<unknown> {
    return this.#ask("flush", table);
  }

  announceFunctions(table: number): Promise<unknown> {
    return this.#ask("functionsChanged", table);
  }

  announceRunning(script: RunningScript): void {
    this.#topic.broadcast(this.#describe(script));
  }

  /**
   * Announces that the script has ended. Resolves when no live node answers BUSY for it.
   * Resolves at once if the script never reached the BUSY threshold.
   */
  announceEnd(script: RunningScript): Promise<unknown> {
    const confirmed = this.#ask("ended", script.table);
    return this.#deps.running.isBusy(script) ? confirmed : Promise.resolve();
  }

  /** Asks all peers to kill the table's script. Returns the answers of the peers that were running one. */
  kill(table: number, kind: ScriptKind): Promise<string[]> {
    return this.#ask("kill", table, { numbers: [KINDS.indexOf(kind)] });
  }

  /** Sends a request to all peers, and returns their non-empty answers. */
  async #ask(kind: ScriptMessage["kind"], table: number, content: Partial<ScriptMessage> = {}): Promise<string[]> {
    const answers = await this.#topic.askAll({ texts: [], numbers: [], ...content, kind, table: table as TableId });
    return [...answers.values()].filter(({ length }) => length > 0).map((answer) => answer.toString("latin1"));
  }

  #take(from: NodeId, message: ScriptMessage): string | undefined {
    const { kind, table, texts, numbers } = message;
    const { running, copies, evals, kill } = this.#deps;
    const { cache } = evals();
    if (kind === "exists") return texts.map((sha) => (cache.bySha(table, sha) ? "1" : "0")).join("");
    if (kind === "kill") return kill(table, KINDS[numbers[0] ?? 0] ?? "eval");
    if (kind === "find") {
      const script = cache.bySha(table, texts[0] ?? "");
      return script && `${script.isLoaded ? 1 : 0}${script.body}`;
    }
    if (kind === "keep") this.#keep(table, texts[0] ?? "", numbers[0] === 1);
    else if (kind === "flush") evals().flush(table);
    else if (kind === "functionsChanged") copies.keepTables((one) => one !== table);
    else if (kind === "running") running.add(this.#readRunning(from, message));
    else running.remove(from, table);
    return undefined;
  }

  #keep(table: number, body: string, isLoaded: boolean): void {
    const script = createScript(body, isLoaded);
    if (typeof script !== "string") this.#deps.evals().cache.add(table, script);
  }

  #describe(script: RunningScript): ScriptMessage {
    const { table, kind, slot, name, command, sinceMs, usedMs, libraryCount, functionCount } = script;
    const elapsedMs = Math.max(0, Math.floor(this.#deps.clock.monotonicMs() - sinceMs));
    const numbers = [KINDS.indexOf(kind), slot, elapsedMs, libraryCount, functionCount, Math.floor(usedMs)];
    return { kind: "running", table, texts: [name, ...command], numbers };
  }

  #readRunning(node: NodeId, { table, texts, numbers }: ScriptMessage): RunningScript {
    const [name = "", ...command] = texts;
    const [kind = 0, slot = 0, elapsedMs = 0, libraryCount = 0, functionCount = 0, usedMs = 0] = numbers;
    const sinceMs = this.#deps.clock.monotonicMs() - elapsedMs;
    const counts = { libraryCount, functionCount };
    return { node, table, slot, kind: KINDS[kind] ?? "eval", name, command, sinceMs, usedMs, ...counts };
  }
}
