/**
 * Runs KEYS, SCAN and Pika's range commands on the ordered index. Each leader merges the keys of its slots, and the client's node
 * merges the leaders' results (commands/multi-slot/key-merge.ts).
 *
 * Invariants
 * 1. The result is correct even if leaders change meanwhile. A leader gets an explicit list of slots, and routes its request for
 *    each slot like any other command.
 * 2. As with SCAN, a key that exists during the whole command is returned.
 *    A key that is added or deleted meanwhile may be missed. snapshot-keys.ts corrects that for KEYS in a `Together` table.
 * 3. If any slot has no complete index, the command is answered without the index.
 */

import type { Argv } from "../../base/argv.ts";
import { encodeBulk, type KeyList, sortKeysReply } from "../../commands/keys/key-list.ts";
import {
  encodePieceHead,
  type KeyPiece,
  keyPieceCommand,
  LEADER_PIECE,
  NO_INDEX,
  type PieceRequest,
  parsePiece,
  pieceQuestion,
} from "../../commands/keys/key-piece.ts";
import { type OrderedScan, slotsOfSearch } from "../../commands/keys/key-search.ts";
import { startOfScan } from "../../commands/keys/scan-cursors.ts";
import { requestOf, scanRequestOf, scopeOf, takeNextKey } from "../../commands/keys/scan-pages.ts";
import { type KeyMerge, mergeLeaders, mergeSlots, type PieceQuestion } from "../../commands/multi-slot/key-merge.ts";
import type { NodeId } from "../../meta/ids.ts";
import type { Protocol } from "../../resp/reply.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { CallWorld } from "../call-world.ts";
import { errorReply } from "../replies/refusals.ts";
import { commandCall, LED_SLOTS, type RunningTask, taskCall } from "../slot-call.ts";
import type { TableView } from "../tables.ts";
import type { CursorPeers } from "./cursor-peers.ts";
import { STOPPED, WalkCalls } from "./walk-calls.ts";

const NO_INDEX_REPLY = errorReply(NO_INDEX);

/** The merged keys, or an error reply. */
type Merged = KeyPiece<KeyList> | Buffer;

interface Asked {
  readonly table: TableView;
  readonly protocol: Protocol;
  readonly argv: Argv;
}

export class OrderedWalk {
  readonly #world: CallWorld;
  readonly #cursors: CursorPeers;
  readonly #asked: Asked;
  readonly #calls: WalkCalls;

  constructor(world: CallWorld, cursors: CursorPeers, asked: Asked) {
    this.#world = world;
    this.#cursors = cursors;
    this.#asked = asked;
    this.#calls = new WalkCalls(world, asked.table.id);
  }

  /**
   * Starts the scan over the whole table. The task's reply is the client's reply.
   * @param withoutIndex starts the fallback, which runs the command as in a table without an index.
   */
  overTable(scan: OrderedScan, withoutIndex: () => RunningTask): RunningTask {
    const calls = this.#calls;
    return calls.run(async () => {
      const reply = await (scan.kind === "scan" ? this.#scan(scan) : this.#list(scan));
      if (!reply.equals(NO_INDEX_REPLY)) return reply;
      const walked = await calls.follow(withoutIndex);
      return scan.kind !== "keys" || isErrorReply(walked)
        ? walked
        : await calls.finish(sortKeysReply(this.#world.memory, walked));
    });
  }

  /** Starts the task that answers KEYPIECE on a leader. It merges the next keys from the ordered indexes of the requested slots. */
  overSlots(question: PieceQuestion): RunningTask {
    return this.#calls.run(() => this.#makePiece(question));
  }

  async #list(scan: Exclude<OrderedScan, { kind: "scan" }>): Promise<Buffer> {
    const merged = await this.#mergeTable(requestOf(scan), slotsOfSearch(this.#asked.table, scan.search));
    if (Buffer.isBuffer(merged)) return merged;
    const { keys } = merged;
    if (scan.kind === "keys") return await this.#calls.finish(keys.render());
    const next = takeNextKey(keys, scan.count);
    if (scan.hasValues) return await this.#calls.readValues(this.#asked, keys, next);
    return await this.#calls.finish(keys.render(`*2\r\n${encodeBulk(next)}`));
  }

  async #scan(scan: Extract<OrderedScan, { kind: "scan" }>): Promise<Buffer> {
    const { table, argv } = this.#asked;
    const scope = scopeOf(table.id, argv, scan);
    const position = scan.cursor === 0 ? undefined : await this.#cursors.resume(scope, scan.cursor);
    const start = startOfScan(scan.cursor, scope, position);
    if (start === undefined) return NO_INDEX_REPLY;
    const { request, slots } = scanRequestOf(table, scan, start.position);
    const merged = await this.#mergeTable(request, slots);
    if (Buffer.isBuffer(merged)) return merged;
    const cursor = merged.next === undefined ? 0 : this.#cursors.own.issue(scope, { ...start, position: merged.next });
    return await this.#calls.finish(merged.keys.render(`*2\r\n${encodeBulk(String(cursor))}`));
  }

  #mergeTable(request: PieceRequest, met: readonly number[]): Promise<Merged> {
    const { table } = this.#asked;
    const assignments = this.#world.routes.topology.assignments.get(table.id);
    // Skip slots without any replica. They occur when a quarantined data directory is served,
    // which has only the slots that its node held.
    const slots = met.filter((slot) => assignments?.[slot]?.replicas.length !== 0);
    if (slots.every((slot) => this.#peerOf(slot) === undefined)) return this.#mergeSlots(request, slots);
    const merge = mergeLeaders({ ...request, layout: table, memory: this.#world.memory }, this.#groupByLeader(slots));
    return this.#drive(merge, (questions) => Promise.all(questions.map((one) => this.#askLeader(one))));
  }

  #groupByLeader(slots: readonly number[]): number[][] {
    if (this.#asked.table.ranges === undefined) return [...Map.groupBy(slots, (slot) => this.#peerOf(slot)).values()];
    const runs: number[][] = [];
    for (const slot of slots) {
      const run = runs.at(-1);
      if (run !== undefined && this.#peerOf(run[0] as number) === this.#peerOf(slot)) run.push(slot);
      else runs.push([slot]);
    }
    return runs;
  }

  /**
   * Fetches the next keys of `question.slots` from their leader, in one request.
   * If that leader is this node, is unreachable or refuses, this node calls each slot separately and merges the keys itself.
   */
  async #askLeader(question: PieceQuestion): Promise<Buffer> {
    const { table } = this.#asked;
    const node = this.#peerOf(question.slots[0] as number);
    const isLinked = node !== undefined && this.#world.forwardingClient.find(node, table.isConsistent) !== undefined;
    const reply = isLinked ? await this.#askPeer(node, question) : STOPPED;
    return reply.equals(STOPPED) ? await this.#makePiece(question) : reply;
  }

  #askPeer(node: NodeId, question: PieceQuestion): Promise<Buffer> {
    const target = { table: this.#asked.table, slot: LED_SLOTS, protocol: 2 } as const;
    const argv = pieceQuestion(this.#asked.argv, question, question.slots);
    const run = () => this.overSlots(question);
    return this.#calls.askLeader(taskCall(target, { node, argv, isWrite: false, run }), question.slots);
  }

  async #makePiece({ search, count, maxSkipped, slots }: PieceQuestion): Promise<Buffer> {
    const request = { search, count, maxSkipped: Math.min(maxSkipped, LEADER_PIECE.skipped) };
    const { ranges } = this.#asked.table;
    // In a Range table, skip the requested slots whose ranges the search has already passed.
    const met = ranges && new Set(slotsOfSearch(this.#asked.table, search));
    const merged = await this.#mergeSlots(
      request,
      met ? slots.filter((slot) => met.has(slot)) : slots,
      LEADER_PIECE.bytes,
    );
    return Buffer.isBuffer(merged) ? merged : await this.#calls.finish(merged.keys.render(encodePieceHead(merged)));
  }

  #mergeSlots(request: PieceRequest, slots: readonly number[], maxBytes = Number.POSITIVE_INFINITY): Promise<Merged> {
    const { table, argv } = this.#asked;
    const callOf = (question: PieceQuestion) =>
      commandCall(
        { table, slot: question.slots[0] as number, protocol: 2 },
        keyPieceCommand,
        pieceQuestion(argv, question),
      );
    const merge = mergeSlots({ ...request, layout: table, memory: this.#world.memory, maxBytes }, slots);
    return this.#drive(merge, (questions) => this.#calls.ask(questions.map(callOf)));
  }

  /**
   * Runs a merge to its end. The first round of requests is sent at once, because most commands need only one.
   * Later rounds wait in the backlog.
   */
  async #drive(
    merge: KeyMerge,
    ask: (questions: readonly PieceQuestion[]) => Promise<readonly Buffer[]>,
  ): Promise<Merged> {
    const calls = this.#calls;
    let step = merge.next();
    for (let isFirst = true; !step.done; isFirst = false) {
      const questions = step.value;
      if (calls.isStopped) return STOPPED;
      if (questions.length === 0) {
        step = await calls.inTurn(() => merge.next([]));
        continue;
      }
      const replies = await (isFirst ? ask(questions) : calls.inTurn(() => ask(questions)));
      const error = replies.find(isErrorReply);
      if (error !== undefined) return error;
      step = merge.next(questions.map(({ search }, i) => parsePiece(replies[i] as Buffer, search)));
    }
    return step.value;
  }

  /** Returns the peer that leads the slot. Returns undefined if this node leads it, or if it has no leader. */
  #peerOf(slot: number): NodeId | undefined {
    return this.#world.routes.table?.peerOf(this.#asked.table.id, slot);
  }
}
