/** Handles the API calls that query the nodes, and the call for the timeline (node/meta/api/insight-api.ts). */

import {
  type EventsReply,
  type KeysReply,
  type LiveNode,
  type LiveReply,
  type LogEndsReply,
  MAX_SLOW_COMMANDS,
  type MissingNode,
  type SlotsReply,
  type SlowCommandsReply,
} from "../../../node/meta/api/insight-api.ts";
import { type AnswerOf, MAX_QUESTIONS, type NodeQuestion } from "../../../node/meta/api/insight-relay.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { joinLogEnds } from "../backup/core/backup-moments.ts";
import { type ClusterState, findTable, memberIds } from "../core/cluster-state.ts";
import { joinKeyLists } from "../insight/core/key-lists.ts";
import { mapSlots } from "../insight/core/slot-map.ts";
import { TrafficSum } from "../insight/core/traffic.ts";
import type { NodeCondition } from "../insight/node-watch.ts";
import type { Question } from "./answers.ts";
import { type ApiReply, answer, fault } from "./api-reply.ts";
import { listRunningMoves } from "./move-steps.ts";

export type WaitingCall = Question & { readonly signal: AbortSignal };

/** The nodes' answers to one query, with the cluster state after they arrived. */
interface Survey<Kind extends NodeQuestion["kind"]> {
  readonly state: ClusterState;
  readonly conditions: ReadonlyMap<NodeId, NodeCondition>;
  readonly answers: ReadonlyMap<NodeId, AnswerOf<Kind>>;
  readonly missing: MissingNode[];
}

export const BUSY = fault(
  "Busy",
  `this manager is waiting for the answers to ${MAX_QUESTIONS} other questions; try again`,
);
const NAME_ORDER = new Intl.Collator("en", { numeric: true });

export async function answerLive(call: WaitingCall): Promise<ApiReply> {
  const survey = await askNodes(call, { kind: "live" }, memberIds(call.state));
  if (survey === undefined) return BUSY;
  const { state, answers, missing } = survey;
  const total = new TrafficSum();
  const sums = new Map<TableId, TrafficSum>();
  for (const { elapsedMs, total: ofNode, tables } of answers.values()) {
    total.add(ofNode, elapsedMs);
    for (const [id, counts] of tables) sums.set(id, (sums.get(id) ?? new TrafficSum()).add(counts, elapsedMs));
  }
  const tables = [...sums].flatMap(([id, { traffic }]) => {
    const name = state.tables.get(id)?.table.name;
    return name === undefined ? [] : [{ name, ...traffic }];
  });
  return answer({
    atMs: Math.round(call.session.clock.wallMs()),
    total: total.traffic,
    nodes: sortByName(state, memberIds(state)).map((id) => describeNode(call, survey, id)),
    tables: tables.sort((a, b) => b.commandsPerSecond - a.commandsPerSecond || NAME_ORDER.compare(a.name, b.name)),
    missing,
  } satisfies LiveReply);
}

function describeNode({ session }: Question, { state, conditions, answers }: Survey<"live">, id: NodeId): LiveNode {
  const condition = conditions.get(id) ?? "unknown";
  const load = condition === "down" ? undefined : session.heartbeats.of(id)?.load;
  const counted = answers.get(id);
  return {
    id,
    name: nameOf(state, id),
    // This reply has no state "busy". `GET /v1/nodes` shows that a node is busy, and why.
    state: condition === "busy" ? "up" : condition,
    traffic: counted === undefined ? null : new TrafficSum().add(counted.total, counted.elapsedMs).traffic,
    memoryBytes: load?.memoryBytes ?? null,
    diskBytes: load?.diskBytes ?? null,
    volumeBytes: load?.disk?.sizeBytes ?? null,
    availableBytes: load?.disk?.availableBytes ?? null,
  };
}

export async function answerSlots(call: WaitingCall, name: string): Promise<ApiReply> {
  const { session } = call;
  const table = findTable(call.state, name)?.table.id;
  if (table === undefined) return noTable(name);
  const survey = await askNodes(call, { kind: "slots", table }, listHolders(call.state, table));
  if (survey === undefined) return BUSY;
  const { state, conditions, answers, missing } = survey;
  const holders = sortByName(state, listHolders(state, table)).map((id) => ({
    id,
    name: nameOf(state, id),
    isUp: (conditions.get(id) ?? "down") !== "down",
  }));
  const slots = state.assignments.get(table) ?? [];
  const loads = session.mover.viewOf(state).loadsOf(table);
  const placed = slots.flatMap((slot, index) => (slot.move === undefined ? [] : [{ table, index, slot }]));
  return answer({
    clusterId: state.clusterId,
    epoch: state.epoch,
    table: name,
    ...mapSlots(slots, { observed: session.shown, holders, answers, loads }),
    moves: listRunningMoves({ session, state }, placed),
    missing,
  } satisfies SlotsReply);
}

export async function answerLogEnds(call: WaitingCall, name: string): Promise<ApiReply> {
  const { state, session } = call;
  const table = findTable(state, name)?.table;
  if (table === undefined) return noTable(name);
  const nodes = listHolders(state, table.id);
  const round = session.insight.relay.drawId();
  const survey = await askNodes(call, { kind: "positions", tables: [table.id], round, skipsHousekeeping: true }, nodes);
  if (survey === undefined) return BUSY;
  const known = joinLogEnds(survey.answers.values()).get(table.id);
  const ends = Array.from({ length: table.slots }, (_, slot) => {
    const end = known?.get(slot);
    return end === undefined ? null : { term: end.term, index: end.index };
  });
  return answer({ ends } satisfies LogEndsReply);
}

export async function answerKeys(call: WaitingCall, name: string): Promise<ApiReply> {
  const table = findTable(call.state, name)?.table.id;
  if (table === undefined) return noTable(name);
  const survey = await askNodes(call, { kind: "keys", table }, listHolders(call.state, table));
  if (survey === undefined) return BUSY;
  const answers = [...survey.answers].map(([id, keys]) => ({ ...keys, node: nameOf(survey.state, id) }));
  return answer({ table: name, ...joinKeyLists(answers), missing: survey.missing } satisfies KeysReply);
}

/**
 * Returns a table's slow commands.
 * It queries every node, because a slow command is recorded on the node that its client is connected to.
 */
export async function answerSlowCommands(call: WaitingCall, name: string): Promise<ApiReply> {
  const table = findTable(call.state, name)?.table.id;
  if (table === undefined) return noTable(name);
  const survey = await askNodes(call, { kind: "slow", table }, memberIds(call.state));
  if (survey === undefined) return BUSY;
  const commands = [...survey.answers]
    .flatMap(([id, slow]) => slow.commands.map((command) => ({ ...command, node: nameOf(survey.state, id) })))
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, MAX_SLOW_COMMANDS);
  return answer({ table: name, commands, missing: survey.missing } satisfies SlowCommandsReply);
}

export function answerEvents(
  { session, state }: Question,
  { table, limit }: { readonly table?: string | undefined; readonly limit: number },
): ApiReply {
  const { insight, leadership } = session;
  insight.watch(state, leadership.viewOf(state));
  const all = insight.timeline.list();
  if (all === undefined) return fault("ManagerSettling", "this manager is still reading the events; try again");
  const events = all.filter(
    ({ tables, tableCount }) => table === undefined || tables.includes(table) || tableCount > tables.length,
  );
  return answer({ events: events.slice(0, limit) } satisfies EventsReply);
}

export async function answerInsightPoll(call: WaitingCall, node: NodeId): Promise<ApiReply> {
  if (!call.state.nodes.has(node)) return fault("NotFound", `there is no node ${node}`);
  return answer(await call.session.insight.relay.poll(node, call.signal));
}

/** Sends a question to `nodes` and collects their answers. Returns undefined if too many other questions are pending. */
export async function askNodes<Kind extends NodeQuestion["kind"]>(
  call: WaitingCall,
  question: NodeQuestion & { readonly kind: Kind },
  nodes: readonly NodeId[],
): Promise<Survey<Kind> | undefined> {
  const { session, signal } = call;
  const observe = () => {
    const state = session.state ?? call.state;
    return { state, conditions: session.insight.nodes.watch(state, session.leadership.viewOf(state)) };
  };
  const listAble = () => {
    const { conditions } = observe();
    return nodes.filter((id) => conditions.get(id) === "up");
  };
  const answers = await session.insight.relay.ask<Kind>(question, listAble, signal);
  if (answers === undefined) return undefined;
  const { state, conditions } = observe();
  const isDown = (id: NodeId) => (conditions.get(id) ?? "down") === "down";
  for (const id of answers.keys()) if (isDown(id)) answers.delete(id);
  const missing = sortByName(state, nodes)
    .filter((id) => !answers.has(id))
    .map(
      (id): MissingNode => ({
        node: nameOf(state, id),
        reason: isDown(id) ? "down" : "silent",
      }),
    );
  return { state, conditions, answers, missing };
}

function listHolders(state: ClusterState, table: TableId): NodeId[] {
  const holders = new Set<NodeId>();
  for (const { replicas } of state.assignments.get(table) ?? []) for (const { node } of replicas) holders.add(node);
  return [...holders];
}

function sortByName(state: ClusterState, nodes: readonly NodeId[]): NodeId[] {
  return nodes.toSorted((a, b) => NAME_ORDER.compare(nameOf(state, a), nameOf(state, b)));
}

export function nameOf(state: ClusterState, node: NodeId): string {
  return state.nodes.get(node)?.node.name ?? node;
}

export function noTable(name: string): ApiReply {
  return fault("NotFound", `there is no table ${name}`);
}
