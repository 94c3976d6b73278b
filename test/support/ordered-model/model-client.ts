/**
 * A client that sends random requests and checks each reply against the table's model.
 * It sends one request at a time, through any node. A request is a command, a MULTI or a script.
 * Meanwhile, a second client writes other keys into the ranges that are being read, and makes the nodes flush.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { hashLayout, slotOf } from "../../../node/meta/slot.ts";
import type { Decoded } from "../clients/reply-decoder.ts";
import { bytesOf, choosePattern, chooseStems, chooseTail, NOISE, show, TAG } from "./keys.ts";
import { choosePage, listKeys, readPage, scanInScript, Walk } from "./reads.ts";
import { errorOf, type Scope, type Step } from "./step.ts";
import { DATABASES, type Span, TableModel } from "./table-model.ts";
import type { Commands, Testbed, World } from "./testbed.ts";
import { chooseWrite, deleteByPattern, deleteUnknownKeys } from "./writes.ts";

export type Wrapping = "alone" | "MULTI" | "script";

const OPEN_WALKS = 4;
/** The errors that docs/develop/errors.md allows during a fault. */
const FAULT_ERROR = /CLUSTERDOWN|TRYAGAIN|NOREPLICAS|outcome unknown/;
/** A script that runs the commands in ARGV, and returns all their replies. Each command is preceded by its word count. */
const RUN_COMMANDS = `
  local replies, at = {}, 1
  while at <= #ARGV do
    local count = tonumber(ARGV[at])
    replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + count))
    at = at + count + 1
  end
  return replies`;

export class ModelClient {
  readonly model = new TableModel();
  readonly #cluster: Testbed;
  readonly #world: World;
  readonly #stems: readonly string[];
  readonly #splitKeys: readonly string[] | undefined;
  #walks: Walk[] = [];
  /** Whether the cluster has settled since the last fault. While this is true, no command may fail. */
  #isCalm = true;
  /** Whether every node knows that the table has ordered keys. */
  #isOrdered = false;

  constructor(cluster: Testbed) {
    this.#cluster = cluster;
    this.#world = cluster.world;
    this.#stems = chooseStems(cluster.world, cluster.shape.splitKeys ?? []);
    this.#splitKeys = cluster.shape.splitKeys?.map(bytesOf);
  }

  get #isTogether(): boolean {
    return this.#cluster.shape.leaders === "Together";
  }

  /** Allows commands to fail until the next `settle`. Call this before each fault and each change of the table's spec. */
  expectFaults({ changesSpec = false } = {}): void {
    this.#isCalm = false;
    this.#isOrdered &&= !changesSpec;
    for (const walk of this.#walks) walk.disturb();
  }

  /** Waits until the cluster has recovered from the faults. Then deletes the keys whose last write has an unknown outcome. */
  async settle(): Promise<void> {
    await this.#cluster.settle();
    this.#isCalm = true;
    this.#isOrdered = this.#cluster.isOrdered;
    for (const database of DATABASES) {
      const scope = this.scope({ database });
      const step = deleteUnknownKeys(scope);
      if (step) await this.run(scope, [step]);
    }
  }

  /** Sends one random request. */
  async act(): Promise<void> {
    const world = this.#world;
    const scope = this.scope();
    const choice = world.random.nextBelow(100);
    if (choice < 42) await this.run(scope, [chooseWrite(scope)]);
    else if (choice < 84) {
      const walk = choice < 66 ? this.#pickWalk(scope) : undefined;
      const read = choice < 74 ? () => listKeys(scope) : () => readPage(scope, choosePage(scope));
      if (world.random.nextBelow(3) === 0) this.#makeNoise(walk?.database ?? scope.database);
      if (walk) await this.advance(walk, world.pick([1, 1, 2, 3, 10, 30]));
      else await this.run(scope, [read()]);
    } else if (choice < 96) await this.#transact();
    else this.#cluster.sendAside([["SAVE"]]);
  }

  /** Finishes the SCAN iterations that are in progress, and compares every database with the model. */
  async checkAll(): Promise<void> {
    for (const walk of this.#walks.splice(0)) while (!walk.isOver) await this.advance(walk, 100);
    for (const database of DATABASES) {
      const scope = this.scope({ database });
      await this.run(scope, [listKeys(scope, { glob: "*", prefix: "", matches: () => true })]);
      const page = { name: "PKRSCANRANGE", start: "", end: "", limit: 100_000 } as const;
      for (const type of ["string", "hash", "list", "set", "zset"])
        await this.run(scope, [readPage(scope, { ...page, type })]);
    }
  }

  async advance(walk: Walk, count: number): Promise<void> {
    const world = this.#world;
    const scope = this.scope({ database: walk.database, home: walk.home });
    const canWrap = this.#isTogether || (walk.home !== undefined && scope.isOrdered);
    const isWrapped = canWrap && walk.isWrapped !== (world.random.nextBelow(30) === 0);
    // A SCAN inside a transaction cannot look up its cursor on another node, so the iteration may restart and repeat keys.
    if (isWrapped !== walk.isWrapped) walk.isInOrder = false;
    const step = walk.next(scope, count);
    // The same happens if the manager hands the slot over between two calls, which it may do without any fault.
    if (isWrapped && walk.isInOrder && this.#cluster.readTerms) {
      walk.terms ??= await this.#cluster.readTerms();
      step.beforeJudging = async () => {
        walk.isInOrder &&= walk.terms === (await this.#cluster.readTerms?.());
      };
    }
    await this.run(scope, [step], isWrapped ? world.pick(["MULTI", "script"]) : "alone");
  }

  scope(fixed: Partial<Pick<Scope, "database" | "home" | "isInTransaction">> = {}): Scope {
    const { model } = this;
    const world = this.#world;
    const { database = world.pick([0, 0, 0, ...DATABASES]), home, isInTransaction = false } = fixed;
    const pickKey = () => {
      const known = world.random.nextBelow(2) ? model.keysOf(database).filter((key) => key.startsWith(home ?? "")) : [];
      return known.length > 0 ? world.pick(known) : (home ?? world.pick(this.#stems)) + chooseTail(world);
    };
    const pickPrefix = () => {
      if (world.random.nextBelow(4) > 0) return home ?? world.pick(this.#stems);
      const key = pickKey();
      return key.slice(0, Math.max(home?.length ?? 1, key.length - world.random.nextBelow(3)));
    };
    const canJoin = (one: string, other: string) => this.#isTogether || this.#slotOf(one) === this.#slotOf(other);
    const table = { world, model, epochMs: this.#cluster.epochMs, isOrdered: this.#isOrdered };
    return { ...table, database, home, isInTransaction, pickKey, pickPrefix, canJoin };
  }

  /** Sends the steps as one request, and checks their replies against the model. */
  async run(scope: Scope, steps: readonly Step[], wrapping: Wrapping = "alone"): Promise<void> {
    const world = this.#world;
    const fromMs = world.nowMs;
    const { node, reply } = await this.#cluster.request([
      ["SELECT", `${scope.database}`],
      ...wrap(scope, steps, wrapping),
    ]);
    const span = { fromMs, untilMs: world.nowMs };
    const request = `database ${scope.database} at ${node}, ${wrapping} ${steps.map(({ command }) => show(command, 150))}`;
    world.note(request, { reply: show(reply) });
    if (reply === undefined || FAULT_ERROR.test(errorOf(reply) ?? "")) {
      if (this.#isCalm) throw new Error(`error reply: ${show(reply)} without a fault, for ${request}`);
      return await this.#giveUp(steps, span);
    }
    const replies = wrapping === "alone" ? [reply] : reply;
    if (!Array.isArray(replies)) throw new Error(`wrong reply: ${show(reply)}, for ${request}`);
    for (const [i, step] of steps.entries()) {
      if (step.beforeJudging) await step.beforeJudging();
      try {
        this.#judge(step, replies[i] as Decoded, span);
      } catch (error) {
        throw new Error(`${messageOf(error)}, for command ${i + 1} in ${request}`, { cause: error });
      }
    }
    if (wrapping !== "alone") world.count(`requests in a ${wrapping}`);
  }

  #judge(step: Step, reply: Decoded, span: Span): void {
    const walks = step.doubt ? this.#walks : [];
    for (const walk of walks) walk.review(span);
    step.judge(reply, span);
    for (const walk of walks) walk.review(span);
  }

  /**
   * Handles a request that failed during a fault, by marking the keys that it writes as unknown.
   * A failed write may still be in flight, so this waits for the cluster to settle before any other write is sent.
   */
  async #giveUp(steps: readonly Step[], span: Span): Promise<void> {
    const writes = steps.filter(({ doubt }) => doubt);
    this.#world.count(writes.length > 0 ? "writes that failed" : "reads that failed");
    if (writes.length === 0) return;
    // Mark the keys twice, because a SWAPDB may also have moved a key that a later write of this request makes unknown.
    for (const step of [...writes, ...writes]) step.doubt?.();
    for (const walk of this.#walks) walk.review(span);
    await this.settle();
  }

  /** Sends random writes and reads in one MULTI or script. Each read must see the writes before it. */
  async #transact(): Promise<void> {
    const world = this.#world;
    const scope = this.#transactionScope();
    const canList = this.#isTogether || scope.isOrdered;
    const choice = world.random.nextBelow(8);
    if (choice === 0 && canList) return await this.run(scope, [deleteByPattern(scope)]);
    if (choice === 1 && canList)
      return await this.run(scope, [
        scanInScript(scope, this.#isCalm && scope.isOrdered, choosePattern(world, scope.pickPrefix())),
      ]);
    const steps = Array.from({ length: 2 + world.random.nextBelow(6) }, () => {
      if (!canList || world.random.nextBelow(5) < 3) return chooseWrite(scope);
      return scope.isOrdered && world.random.nextBelow(2) ? readPage(scope, choosePage(scope)) : listKeys(scope);
    });
    await this.run(scope, steps, world.pick(["MULTI", "script"]));
  }

  #transactionScope(): Scope {
    return this.scope({ home: this.#isTogether ? undefined : this.#pickHome(), isInTransaction: true });
  }

  /** Returns a key prefix whose keys are all in one slot. In a Range table, the prefix needs no hash tag. */
  #pickHome(): string {
    const splitKeys = this.#splitKeys;
    if (splitKeys === undefined) return TAG;
    const isCut = (stem: string) => splitKeys.some((key) => key !== stem && key.startsWith(stem));
    return this.#world.pick(this.#stems.filter((stem) => !isCut(stem)));
  }

  #slotOf(key: string): number {
    if (this.#splitKeys) return this.#splitKeys.filter((splitKey) => splitKey <= key).length;
    return slotOf(Buffer.from(key, "latin1"), 0, key.length, hashLayout(this.#cluster.shape.slots));
  }

  #pickWalk(scope: Scope): Walk {
    this.#walks = this.#walks.filter(({ isOver }) => !isOver);
    if (this.#walks.length < OPEN_WALKS) {
      const isWrapped = this.#world.random.nextBelow(4) === 0;
      this.#walks.push(new Walk(isWrapped ? this.#transactionScope() : scope, this.#isCalm && this.#isOrdered));
    }
    return this.#world.pick(this.#walks);
  }

  #makeNoise(database: number): void {
    const world = this.#world;
    const commands = Array.from({ length: 8 }, () => {
      const key = world.pick(this.#stems) + world.pick(["", "1", "3"]) + NOISE;
      return world.pick([["SET", key, "v"], ["SET", key, "v"], ["DEL", key], ["DEL", key], ["SAVE"]]);
    });
    this.#cluster.sendAside([["SELECT", `${database}`], ...commands]);
  }
}

function wrap({ home }: Scope, steps: readonly Step[], wrapping: Wrapping): Commands {
  const commands = steps.map(({ command }) => command);
  if (wrapping === "alone") return commands;
  if (wrapping === "MULTI") return [["MULTI"], ...commands, ["EXEC"]];
  const declared = home === undefined ? ["0"] : ["1", home];
  return [["EVAL", RUN_COMMANDS, ...declared, ...commands.flatMap((command) => [`${command.length}`, ...command])]];
}
