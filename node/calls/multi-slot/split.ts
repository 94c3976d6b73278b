/**
 * Runs commands over several slots as tasks that call each slot and join the replies. Such a command is
 * - split by key (MGET, key-split.ts),
 * - sent to all leaders (DBSIZE),
 * - moved from slot to slot by a cursor (SCAN, scan-calls.ts),
 * - walked over all keys in steps (key-range-walk.ts, pattern-walk.ts), or
 * - walked along the ordered index (ordered-walk.ts).
 * In a `Together` table, KEYS runs on the leader alone, and shows one moment (snapshot-keys.ts).
 */

import type { Argv } from "../../base/argv.ts";
import { assert } from "../../base/assert.ts";
import type { Prng } from "../../base/prng.ts";
import { hasTransition } from "../../base/transitions.ts";
import { readPieceQuestion } from "../../commands/keys/key-piece.ts";
import { readKeyRange } from "../../commands/keys/key-ranges.ts";
import { type OrderedScan, readOrderedScan, slotsOfSearch } from "../../commands/keys/key-search.ts";
import { readPatternDelete } from "../../commands/keys/pattern-delete.ts";
import { joinLeaders } from "../../commands/multi-slot/leader-join.ts";
import { ScanJoin } from "../../commands/multi-slot/scan-join.ts";
import { commandNamed } from "../../commands/registry.ts";
import type { DataCommand } from "../../commands/table/command.ts";
import type { NodeId } from "../../meta/ids.ts";
import { ERRORS } from "../../resp/error-texts.ts";
import type { Protocol, ReplyWriter } from "../../resp/reply.ts";
import { isErrorReply, isNilReply, lineEnd } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { errorReply, execAbortText } from "../replies/refusals.ts";
import { render } from "../replies/replies.ts";
import {
  batchCall,
  commandCall,
  LED_SLOTS,
  type RunningTask,
  type Task,
  type TaskCall,
  taskCall,
} from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import type { CursorPeers } from "./cursor-peers.ts";
import { KeyRangeWalk } from "./key-range-walk.ts";
import { OrderedWalk } from "./ordered-walk.ts";
import { Parts } from "./parts.ts";
import { PatternPositions } from "./pattern-positions.ts";
import { PatternWalk } from "./pattern-walk.ts";
import { askRandomKey } from "./random-key.ts";
import { ScanCalls } from "./scan-calls.ts";
import { SlotSizes } from "./slot-sizes.ts";
import { readKeysAtOneMoment } from "./snapshot-keys.ts";
import { STOPPED, WalkCalls } from "./walk-calls.ts";

/** The number of slots that are visited before other work may run. */
const SLOTS_A_SLICE = 128;
/** After flushes, swaps or changes of leader have voided this many snapshots, KEYS runs as a transaction, and holds its table. */
const MAX_SNAPSHOTS = 6;
const [KEYS, DBSIZE] = [commandNamed("keys"), commandNamed("dbsize")];

export interface TableCommand {
  readonly table: TableView;
  readonly protocol: Protocol;
  readonly command: DataCommand;
  /** The command's arguments. The caller must not change or reuse them until the command has replied. */
  readonly argv: Argv;
}

export class SplitCalls {
  readonly #world: CallWorld;
  readonly #random: Prng;
  readonly #cursors: CursorPeers;
  readonly #scans: ScanCalls;
  readonly #patternPositions = new PatternPositions();

  constructor(world: CallWorld, random: Prng, cursors: CursorPeers) {
    this.#cursors = cursors;
    this.#world = world;
    this.#random = random;
    this.#scans = new ScanCalls(world);
  }

  /** The call that runs a command with a `fanOut` over the whole table. */
  callOf(what: TableCommand): TaskCall {
    const { table, command, argv } = what;
    const { fanOut } = command;
    return taskOf(what, this.#world.routes.self, (reply) => {
      if (command === KEYS && table.isTogether) return this.#start(what, (calls) => this.#askForSnapshot(what, calls));
      if (fanOut?.over === "matches") return this.#deleteMatches(what, reply);
      if (table.ranges !== undefined && fanOut?.over === "leaders" && fanOut.join === "anyValue")
        return { reply: askRandomKey(this.#world, what, this.#random) };
      const scan = readOrderedScan(command, argv, table);
      if (typeof scan === "object")
        return new OrderedWalk(this.#world, this.#cursors, what).overTable(scan, () => this.#walkRecords(what, scan));
      if (command.isWalk) return this.#walkTable(what, reply);
      if (command.isWrite && table.isTogether) return { reply: this.#runAsOne(what) };
      return fanOut?.over === "cursor"
        ? this.#scans.run(what, reply)
        : this.#start(what, (calls) => this.#runOnLeaders(what, calls));
    });
  }

  /** The call of a command that is split by key, and that `run` runs as a task. */
  callOfKeys(what: TableCommand, run: Task["run"]): TaskCall {
    return taskOf(what, this.#world.routes.self, run);
  }

  /**
   * Builds the task for a peer's KEYPIECE, the internal command that fetches the next keys of an ordered scan from several slots.
   * Returns an error text if the arguments are invalid.
   */
  callOfPiece(what: TableCommand): TaskCall | string {
    const argv = what.argv.own();
    const question = readPieceQuestion(argv);
    if (question === undefined || question.slots.some((slot) => slot >= what.table.slots)) return ERRORS.syntax;
    const walk = new OrderedWalk(this.#world, this.#cursors, { ...what, argv });
    return taskOf(what, this.#world.routes.self, () => walk.overSlots(question));
  }

  /** Returns the call that runs a command on the slots that `node` leads in the current topology. */
  callOfLeader(what: TableCommand, node: NodeId): TaskCall {
    const { table } = this.#world.routes;
    return taskOf(what, node, (reply) => {
      const slots = table?.slotsOf(what.table.id, node) ?? [];
      if (what.command.isWalk) return this.#beginWalk(what, reply)?.overSlots(slots);
      return this.#start(what, (calls) => this.#runOnSlots(what, slots, calls));
    });
  }

  /** Returns the call that runs KEYS at one moment on `node`, which refuses it if it cannot keep that moment. */
  callOfSnapshot(what: TableCommand, node: NodeId): TaskCall {
    const scan = readOrderedScan(KEYS, what.argv, what.table);
    const slots = typeof scan === "object" ? slotsOfSearch(what.table, scan.search) : allSlotsOf(what);
    const read = (calls: WalkCalls) => this.#walkKeys(what, calls, (own) => this.#runOnSlots(what, slots, own));
    return taskOf({ ...what, argv: what.argv.derive("KEYS", what.argv.view(1), "SNAPSHOT") }, node, () =>
      this.#start(what, (calls) => readKeysAtOneMoment(this.#world, { ...what, slots, calls }, () => read(calls))),
    );
  }

  /** Runs KEYS on the leader of a `Together` table. */
  async #askForSnapshot(what: TableCommand, calls: WalkCalls): Promise<Buffer> {
    const { table, argv } = what;
    const { routes, local } = this.#world;
    for (let count = 0; table.isTogether; count++) {
      if (count === MAX_SNAPSHOTS) return await this.#runAsOne(what);
      const peer = local.findServing(table.id, 0) ? undefined : routes.table?.peerOf(table.id, 0);
      if (peer !== undefined && !hasTransition(routes.topology, "forwardedKeySnapshots")) break;
      const reply = await calls.askLeader(this.callOfSnapshot(what, peer ?? routes.self), [0]);
      if (reply !== STOPPED || calls.isStopped) return reply;
      // A transaction over all slots waits until one node serves them.
      const counted = await this.#runAsOne({ ...what, command: DBSIZE, argv: argv.derive("DBSIZE") });
      if (isErrorReply(counted) && table.isTogether) return counted;
    }
    return await this.#walkKeys(what, calls, (own) => this.#runOnLeaders(what, own));
  }

  /** Runs KEYS on the ordered index, or with `readRecords` if the table has no complete index. */
  #walkKeys(what: TableCommand, calls: WalkCalls, readRecords: (calls: WalkCalls) => Promise<Buffer>): Promise<Buffer> {
    const scan = readOrderedScan(what.command, what.argv, what.table);
    if (typeof scan !== "object") return readRecords(calls);
    const walk = new OrderedWalk(this.#world, this.#cursors, what);
    return calls.follow(() => walk.overTable(scan, () => this.#start(what, readRecords)));
  }

  /** Starts `makeReply` as a task. A read can be stopped with the task's `finishNow`. A write always continues to its last slot. */
  #start({ table, command }: TableCommand, makeReply: (calls: WalkCalls) => Promise<Buffer>): RunningTask {
    const calls = new WalkCalls(this.#world, table.id);
    return command.isWrite ? { reply: makeReply(calls) } : calls.run(() => makeReply(calls));
  }

  /** Runs a KEYS, SCAN or range command by reading the slots' records. This is the fallback when the ordered index cannot be used. */
  #walkRecords(what: TableCommand, { kind, search }: OrderedScan): RunningTask {
    if (kind === "scan") {
      const join = new ScanJoin(what.argv, what.table.slots, new Set(slotsOfSearch(what.table, search)));
      return this.#scans.start(what, join);
    }
    if (kind === "keys") return this.#start(what, (calls) => this.#runOnLeaders(what, calls));
    let task: RunningTask | undefined;
    const error = render(this.#world.memory, what.protocol, (reply) => {
      task = this.#walkTable(what, reply);
    });
    return task ?? { reply: Promise.resolve(error) };
  }

  #walkTable(what: TableCommand, reply: ReplyWriter): RunningTask | undefined {
    const { id, isConsistent } = what.table;
    if (isConsistent) return this.#beginWalk(what, reply)?.overTable([{ slots: allSlotsOf(what), call: undefined }]);
    const routes = this.#world.routes.table;
    if (routes === undefined || routes.hasLeaderless(id))
      return { reply: Promise.resolve(errorReply(ERRORS.slotNotServed)) };
    const shareOf = (node: NodeId) => ({ slots: routes.slotsOf(id, node), call: this.callOfLeader(what, node) });
    return this.#beginWalk(what, reply)?.overTable(routes.leaders(id).map(shareOf));
  }

  /** Returns the walk over the command's key range. If the arguments are invalid, writes an error reply and returns undefined. */
  #beginWalk(what: TableCommand, reply: ReplyWriter): KeyRangeWalk | undefined {
    const range = readKeyRange(what.argv);
    if (typeof range !== "string") return new KeyRangeWalk(this.#world, what, range);
    reply.error(range);
    return undefined;
  }

  /** Starts a PKPATTERNMATCHDEL. If the arguments are invalid, writes an error reply and returns undefined. */
  #deleteMatches({ table, argv }: TableCommand, reply: ReplyWriter): RunningTask | undefined {
    const request = readPatternDelete(argv);
    if (typeof request !== "string")
      return new PatternWalk(this.#world, this.#patternPositions, { ...request, table, argv }).start();
    reply.error(request);
    return undefined;
  }

  /**
   * Runs the command atomically on all slots, by wrapping it in an EXEC.
   * SWAPDB needs this: if it failed halfway, a retry would swap the finished slots back.
   */
  async #runAsOne({ table, protocol, command, argv }: TableCommand): Promise<Buffer> {
    const call = batchCall({ table, slot: 0, protocol }, [{ command, argv }], undefined);
    const [reply] = (await new Parts(this.#world).ask([call])) as [Buffer];
    if (!isErrorReply(reply)) return reply.subarray(lineEnd(reply, 0));
    return Buffer.from(reply.toString().replace(execAbortText(""), ""));
  }

  async #runOnLeaders(what: TableCommand, calls: WalkCalls): Promise<Buffer> {
    const { id, isConsistent } = what.table;
    // Only a call to one slot can have a receipt.
    if (isConsistent || (what.command.isWrite && what.table.hasReceipts))
      return await this.#runOnSlots(what, allSlotsOf(what), calls);
    const routes = this.#world.routes.table;
    if (routes === undefined || routes.hasLeaderless(id)) return errorReply(ERRORS.slotNotServed);
    // Each leader gets one call for all its slots. If it refuses because its topology differs, those slots are called one by one.
    const askLeader = async (node: NodeId): Promise<Buffer> => {
      const [reply = STOPPED] = await calls.ask([this.callOfLeader(what, node)]);
      return reply === STOPPED ? this.#runOnSlots(what, routes.slotsOf(id, node), calls) : reply;
    };
    return this.#join(what, await Promise.all(routes.leaders(id).map(askLeader)));
  }

  async #runOnSlots(what: TableCommand, slots: readonly number[], calls: WalkCalls): Promise<Buffer> {
    const { table, protocol, command, argv } = what;
    const { fanOut } = command;
    if (fanOut?.over === "leaders" && fanOut.join === "anyValue") return await this.#runOnAnySlot(what, slots);
    const callsOf = (some: readonly number[]) =>
      some.map((slot) => commandCall({ table, slot, protocol }, command, argv));
    const sizes = new SlotSizes(this.#world, calls, what);
    const replies: Buffer[] = [];
    if (fanOut?.over === "leaders" && fanOut.join === "arrays") {
      // KEYS reads every record of a slot. So it runs on a large slot alone, to keep only that slot's records in memory.
      for await (const group of sizes.groups(slots)) {
        if (calls.isStopped) return STOPPED;
        replies.push(...(await calls.askInTurn(callsOf(group), sizes.parts)));
      }
    } else {
      for (let from = 0; from < slots.length; from += SLOTS_A_SLICE) {
        if (calls.isStopped) return STOPPED;
        replies.push(...(await calls.ask(callsOf(slots.slice(from, from + SLOTS_A_SLICE)), sizes.parts)));
      }
    }
    return this.#join(what, replies);
  }

  /**
   * Asks random slots until one returns a value. It starts with one slot and doubles the number each round, because each slot may
   * cost a disk read.
   */
  async #runOnAnySlot(what: TableCommand, slots: readonly number[]): Promise<Buffer> {
    const { table, protocol, command, argv } = what;
    const parts = new Parts(this.#world);
    const left = [...slots];
    const draw = (): number => {
      const at = this.#random.nextBelow(left.length);
      const slot = left[at] as number;
      left[at] = left.at(-1) as number;
      left.pop();
      return slot;
    };
    for (let count = 1; ; count = Math.min(2 * count, SLOTS_A_SLICE)) {
      const drawn = Array.from({ length: Math.min(count, left.length) }, draw);
      const reply = this.#join(
        what,
        await parts.ask(drawn.map((slot) => commandCall({ table, slot, protocol }, command, argv))),
      );
      if (!isNilReply(reply) || left.length === 0) return reply;
    }
  }

  #join({ command, protocol }: TableCommand, replies: readonly Buffer[]): Buffer {
    const { fanOut } = command;
    assert(
      fanOut?.over === "leaders" && fanOut.join !== "keyRange",
      "only a command that says so is sent to all leaders",
    );
    const pick = this.#random.nextFloat();
    return render(this.#world.memory, protocol, (reply) => joinLeaders({ join: fanOut.join, pick }, replies, reply));
  }
}

/**
 * Returns all slot numbers of the table. A command over a whole consistent table is sent to each slot, and not once to each
 * leader. Elections change leaders without a new epoch, so two nodes may disagree on which slots a leader should cover.
 */
function allSlotsOf({ table }: TableCommand): number[] {
  return Array.from({ length: table.slots }, (_, slot) => slot);
}

function taskOf({ table, protocol, command, argv }: TableCommand, node: NodeId, run: Task["run"]): TaskCall {
  const isQuick = command.isQuick && command.fanOut?.over === "keys";
  return taskCall(
    { table, slot: LED_SLOTS, protocol },
    { node, argv, isWrite: command.isWrite, isQuick, run, dataCommand: command },
  );
}
