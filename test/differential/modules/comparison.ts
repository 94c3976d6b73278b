/**
 * Runs random JSON and BF commands on three linked nodes and on Kvrocks. The commands go to the leader, the follower and a node
 * without replicas. After each command, the replies and all documents are compared by value.
 * At the end of a round, the follower's documents must equal the leader's byte for byte.
 */

import { inspect, isDeepStrictEqual } from "node:util";
import { KVROCKS } from "../../bench/beyond-memory/servers.ts";
import { ServerProcess } from "../../bench/harness/server-process.ts";
import type { Decoded } from "../../support/clients/reply-decoder.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { installCondaProgram } from "../../support/conda.ts";
import { LinkedNodes } from "../../support/nodes/linked-nodes.ts";
import { RandomSource } from "../../support/random-commands/family.ts";
import { Difference } from "../comparison.ts";
import { type Json, parseJson, sortMembers } from "./json-values.ts";
import { type Case, isError, KVROCKS_DIFFERENCES, type ReplyPair } from "./kvrocks-differences.ts";
import { COMMAND_NAMES, DOCUMENT_KEYS, FILTER_KEYS, randomStep, type Step } from "./random-steps.ts";

const ROUND_COMMANDS = 600;
const PATIENCE = { timeoutMs: 30_000 };
const CACHE_BYTES = 24 * 1024;
const SHOWN_CHARACTERS = 1500;
const READ_DOCUMENTS = DOCUMENT_KEYS.map((key) => ["json.get", key]);
/** Matches the commands whose replies are JSON texts. */
const ANSWERS_JSON = /^json\.(get|mget|arrpop|numincrby|nummultby)$/;

export interface Counts {
  sent: number;
  compared: number;
  /** The number of compared commands whose reply was not just an error, nil or an empty list. */
  withResult: number;
}

export class ModuleComparison {
  readonly counts: ReadonlyMap<string, Counts> = new Map(
    COMMAND_NAMES.map((name) => [name, { sent: 0, compared: 0, withResult: 0 }]),
  );
  /** For each known difference of Kvrocks, the number of commands that it has applied to. */
  readonly uses = new Map(KVROCKS_DIFFERENCES.map((difference) => [difference, 0]));
  /** Called for each difference, and throws by default. If it returns, the round continues with our documents on both servers. */
  onDifference = (difference: Difference): void => {
    throw difference;
  };
  readonly #nodes: LinkedNodes;
  readonly #kvrocks: ServerProcess;

  private constructor(nodes: LinkedNodes, kvrocks: ServerProcess) {
    this.#nodes = nodes;
    this.#kvrocks = kvrocks;
  }

  static async start(): Promise<ModuleComparison> {
    const nodes = await new LinkedNodes({ slots: 16, cacheBytes: CACHE_BYTES }).start();
    const kvrocks = await ServerProcess.start({
      name: "Kvrocks",
      command: installCondaProgram(KVROCKS, "kvrocks"),
      args: (port, directory) => ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory, "--workers", "1"],
    });
    return new ModuleComparison(nodes, kvrocks);
  }

  async stop(): Promise<void> {
    await this.#kvrocks.kill("SIGKILL");
    await Promise.all([this.#nodes.stop(), this.#kvrocks.remove()]);
  }

  total(count: keyof Counts): number {
    return this.counts.values().reduce((sum, counts) => sum + counts[count], 0);
  }

  /** Runs the round of a seed. Even seeds use RESP3. @throws Difference if the servers or the replicas disagree. */
  async run(seed: number): Promise<void> {
    const random = new RandomSource(seed);
    const isResp3 = seed % 2 === 0;
    const theirs = await RespClient.connect(this.#kvrocks.port, PATIENCE);
    const sockets = await Promise.all(
      [0, 1, 2].map((node) => RespClient.connect(this.#nodes.node(node).server.port, PATIENCE)),
    );
    const [leader, follower] = sockets as [RespClient, RespClient];
    try {
      for (const socket of [leader, theirs]) await socket.exchange([["flushdb"], ["set", "string", "1"]]);
      if (isResp3) for (const socket of sockets) await socket.exchange([["hello", "3"]]);
      const documents = new Map<string, Json>();
      for (let i = 0; i < ROUND_COMMANDS; i++) {
        await this.#compare(randomStep(random, documents), { ours: random.pick(sockets), theirs, isResp3, documents });
      }
      await this.#nodes.caughtUp();
      const reads = [...READ_DOCUMENTS, ...FILTER_KEYS.map((key) => ["dump", key])];
      const [, ...followed] = await follower.pipeline(...[["readonly"], ...reads]);
      const led = await leader.pipeline(...reads);
      if (!isDeepStrictEqual(followed, led)) throw new Difference(`the follower differs\n${show({ followed, led })}`);
      const [complaint] = this.#nodes.complaints.splice(0);
      if (complaint !== undefined) throw new Error(`a node complained in seed ${seed}`, { cause: complaint });
    } finally {
      for (const socket of [theirs, ...sockets]) socket.close();
    }
  }

  async #compare(step: Step, { ours, theirs, isResp3, documents }: Round): Promise<void> {
    const { command, key, path } = step;
    const [name = ""] = command;
    const probes = [path?.text, path?.parent].map((text) => (text ? ["json.get", key, text] : ["get", "missing"]));
    const found = await theirs.pipeline(...probes);
    const [matchesText = "", parentsText = ""] = found.map((reply) => (typeof reply === "string" ? reply : "[]"));
    const [matches, parents] = [parseJson(matchesText) as Json[], parseJson(parentsText) as Json[]];
    const one: Case = { ...step, name, isResp3, document: documents.get(key), matches, parents, matchesText };
    const differences = KVROCKS_DIFFERENCES.filter(({ applies }) => applies(one));
    for (const difference of differences) this.uses.set(difference, (this.uses.get(difference) ?? 0) + 1);
    const sent = differences.reduce((words, { rewrite }) => rewrite?.(words, one) ?? words, step.translated);
    const [[own, ...ownTexts], [other, ...otherTexts]] = await Promise.all([
      ours.pipeline(...[command, ...READ_DOCUMENTS]),
      theirs.pipeline(...[sent, ...READ_DOCUMENTS]),
    ]);
    const fail = (what: string, details: object) =>
      new Difference(`${what}\n${show({ command, document: one.document, matches, ...details })}`);
    if (isError(own) && own.error.includes("internal error")) throw fail("the command has failed", { own });

    const isCompared = !differences.some(({ isExempt }) => isExempt);
    if (isCompared) {
      const pair: ReplyPair = { ours: byValue(name, own), theirs: byValue(name, other) };
      for (const { adjust } of differences) Object.assign(pair, adjust?.(pair, one));
      if (!isDeepStrictEqual(pair.ours, pair.theirs)) this.onDifference(fail("the replies differ", { own, other }));
      for (const [i, changed] of DOCUMENT_KEYS.entries()) {
        const adjusting = changed === key ? differences : [];
        const expected = adjusting.reduce(
          (text, { adjustDocument }) => (adjustDocument ? adjustDocument(text) : text),
          otherTexts[i] ?? null,
        );
        if (
          ownTexts[i] === expected ||
          isDeepStrictEqual(byValue("json.get", ownTexts[i]), byValue("json.get", expected))
        )
          continue;
        this.onDifference(fail("the documents differ", { ours: ownTexts[i], theirs: expected }));
      }
    }
    const counts = this.counts.get(name);
    if (counts !== undefined) {
      counts.sent++;
      if (isCompared) counts.compared++;
      if (isCompared && hasResult(own)) counts.withResult++;
    }

    // Give both servers our documents, with the members sorted as Kvrocks sorts them. Paths then match in the same order on both.
    for (const [i, key] of DOCUMENT_KEYS.entries()) {
      const text = ownTexts[i];
      if (typeof text !== "string") {
        documents.delete(key);
        if (otherTexts[i] !== null) await theirs.exchange([["del", key]]);
        continue;
      }
      documents.set(key, parseJson(text));
      if (text === otherTexts[i]) continue;
      const sorted = sortMembers(text);
      if (sorted.length !== text.length) throw fail("a document has spaces or a name twice", { text });
      for (const socket of sorted === text ? [theirs] : [ours, theirs])
        await socket.exchange([["json.set", key, "$", sorted]]);
    }
  }
}

interface Round {
  readonly ours: RespClient;
  readonly theirs: RespClient;
  readonly isResp3: boolean;
  /** The current documents by key, which are the same on both servers. `#compare` updates them after each command. */
  readonly documents: Map<string, Json>;
}

/** Normalizes a reply for comparison: parses JSON texts, and reduces each error to WRONGTYPE or ERR. */
function byValue(name: string, reply: Decoded | undefined): unknown {
  if (Array.isArray(reply)) return reply.map((element) => byValue(name, element));
  if (isError(reply)) return { error: reply.error.includes("WRONGTYPE") ? "WRONGTYPE" : "ERR" };
  return typeof reply === "string" && ANSWERS_JSON.test(name) ? { json: parseJson(reply) } : reply;
}

function hasResult(reply: Decoded | undefined): boolean {
  if (Array.isArray(reply)) return reply.some(hasResult);
  return reply !== null && !isError(reply) && !(typeof reply === "string" && /^\[(null,?)*\]$/.test(reply));
}

function show(details: object): string {
  const options = { depth: null, breakLength: Number.POSITIVE_INFINITY, compact: true };
  const line = (value: unknown) =>
    inspect(value, options)
      .replaceAll(/(long )+/g, "long…")
      .slice(0, SHOWN_CHARACTERS);
  return Object.entries(details)
    .map(([name, value]) => `  ${name.padEnd(8)} ${line(value)}`)
    .join("\n");
}
