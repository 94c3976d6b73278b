/**
 * Builds the page's views. It queries the managers only when a browser tab requests a view.
 * If the managers do not answer, the view reports the outage.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type {
  EventsReply,
  KeysReply,
  LiveReply,
  MissingNode,
  SlotsReply,
  SlowCommandsReply,
} from "../../node/meta/api/insight-api.ts";
import type { NodeReply, TableReply } from "../../node/meta/api/manager-api.ts";
import type { RangesReply } from "../../node/meta/api/ranges-api.ts";
import type { UsersReply } from "../../node/meta/api/users-api.ts";
import { PARTIAL_COUNT_NOTE } from "../../node/meta/tables/key-count.ts";
import { isAtRest } from "../../operator/cli/steps/move-wait.ts";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import type {
  ClusterInfo,
  EventsView,
  Frame,
  NodePageView,
  Overview,
  SplitProposal,
  SplitRequest,
  TableView,
} from "../api/views.ts";
import { describeEvents } from "./core/event-views.ts";
import { HistoryBook } from "./core/history.ts";
import { describeOutage, explainGaps, type Gap } from "./core/limitations.ts";
import { viewNode } from "./core/node-page.ts";
import { viewOverview, viewTable } from "./core/page-views.ts";
import { listProcessProblems } from "./core/problems.ts";
import { viewProposal } from "./core/range-views.ts";
import { type ClusterReplies, nameCluster, type Snapshot, type Target } from "./core/snapshot.ts";
import { presentValueOf, type Reading, SharedRead } from "./shared-read.ts";

/**
 * How long the managers' answers are cached. The times are a little under the page's refresh intervals, so that each refresh gets
 * a new answer.
 */
const LIVE_MS = 400;
const STATE_MS = 900;
const SAMPLES_MS = 2900;
/** The managers' answers are cached for at most this many tables, and this many nodes. */
const MAX_WATCHED = 16;
const LATE_PROCESSES = "The check of the cluster's processes has not answered, so their problems may be missing.";

interface Replies extends ClusterReplies {
  readonly retiredNames: readonly string[];
}

interface Observation {
  /** Undefined if the managers have never answered. */
  readonly snapshot: (Snapshot & Replies) | undefined;
  readonly processFindings: readonly Finding[];
  readonly frame: (...gaps: Gap[]) => Frame;
}

interface TableReads {
  readonly slots: SharedRead<SlotsReply>;
  readonly ranges: SharedRead<RangesReply>;
  readonly keys: SharedRead<KeysReply>;
  readonly slowCommands: SharedRead<SlowCommandsReply>;
  readonly users: SharedRead<UsersReply>;
}

export interface ViewOptions {
  readonly target: Target;
  readonly cluster: ClusterInfo;
}

export interface ViewDeps {
  readonly managers: ManagerClient;
  readonly clock: Clock;
  /** Lists the findings about the cluster's processes or pods, which the managers cannot see. */
  readonly listFindings: () => Promise<readonly Finding[]>;
}

export class ClusterViews {
  readonly #options: ViewOptions;
  readonly #managers: ManagerClient;
  readonly #clock: Clock;
  readonly #replies: SharedRead<Replies>;
  readonly #live: SharedRead<LiveReply>;
  readonly #processes: SharedRead<readonly Finding[]>;
  readonly #events: SharedRead<EventsReply>;
  readonly #tables = new Map<string, TableReads>();
  readonly #nodes = new Map<string, SharedRead<NodeReply>>();
  readonly #history = new HistoryBook();

  constructor(options: ViewOptions, { managers, clock, listFindings }: ViewDeps) {
    this.#options = options;
    this.#managers = managers;
    this.#clock = clock;
    this.#replies = new SharedRead(() => askCluster(managers), STATE_MS, clock);
    this.#live = new SharedRead(() => managers.live(), LIVE_MS, clock);
    this.#processes = new SharedRead(listFindings, SAMPLES_MS, clock);
    this.#events = new SharedRead(() => managers.events(), STATE_MS, clock);
  }

  async overview(): Promise<Overview> {
    const { target } = this.#options;
    const { snapshot, frame, processFindings } = await this.#observe();
    const view = viewOverview(snapshot, { frame: frame(), history: this.#history.read() }, target);
    return snapshot ? view : { ...view, problems: listProcessProblems(processFindings, target) };
  }

  /**
   * Returns the view of one table.
   * @throws OperatingError `NotFound` for an unknown table, or `ManagerUnavailable` if the managers have never answered.
   */
  async table(name: string): Promise<TableView> {
    const reads = this.#readsOf(name);
    const [{ snapshot, frame }, slots, keys, slow, users] = await Promise.all([
      this.#observe(),
      reads.slots.read(),
      reads.keys.read(),
      reads.slowCommands.read(),
      reads.users.read(),
    ]);
    if (snapshot === undefined) throw new OperatingError("ManagerUnavailable", frame().outage?.reason ?? "");
    const table = findTable(snapshot, name);
    const ranges = table.spec.splitKeys && (await reads.ranges.read());
    const gaps = [
      gapOf("the figures of slots", slots),
      ...(ranges ? [gapOf("the figures of ranges", ranges)] : []),
      gapOf("hot and large keys", keys),
      gapOf("slow commands", slow),
      gapOf("the rules of created users", users),
    ];
    const shown = frame(...gaps);
    const latest = <T>(reading: Reading<T>) => (shown.outage ? reading.last?.value : presentValueOf(reading));
    const details = { table, slots: latest(slots), keys: latest(keys), slowCommands: latest(slow) };
    return viewTable(
      snapshot,
      {
        ...details,
        users: latest(users),
        ranges: ranges && latest(ranges),
        frame: shown,
        history: this.#history.read(table.id),
      },
      this.#options.target,
    );
  }

  /**
   * Returns the view of one node.
   * @throws OperatingError `NotFound` for an unknown node, or `ManagerUnavailable` if the managers have never answered.
   */
  async node(name: string): Promise<NodePageView> {
    const { target } = this.#options;
    const [{ snapshot, frame }, timeline] = await Promise.all([this.#observe(), this.#events.read()]);
    if (snapshot === undefined) throw new OperatingError("ManagerUnavailable", frame().outage?.reason ?? "");
    const id = snapshot.nodes.find((node) => node.name === name)?.id;
    const events = timeline.last?.value.events;
    // Check the events too, because the managers keep a retired node's events longer than the node's record.
    const isRetired =
      snapshot.retiredNames.includes(name) || events?.some(({ kind, node }) => kind === "NodeRetired" && node === name);
    if (id === undefined && !isRetired) throw new OperatingError("NotFound", `This cluster has no node ${name}.`);
    const ask = () => new SharedRead(() => this.#managers.node(id ?? name), STATE_MS, this.#clock);
    const reading = id && (await watch(this.#nodes, id, ask).read());
    const shown = frame(gapOf("events", timeline), ...(reading ? [gapOf("slots by table", reading)] : []));
    const history = id === undefined ? null : this.#history.read(id);
    const details = { name, frame: shown, history, holdings: reading?.last?.value.tables };
    return viewNode(snapshot, { ...details, events: events && describeEvents(events, target) }, target);
  }

  /** Asks the managers for split keys that divide a table evenly. @throws OperatingError if that request fails. */
  async proposeSplitKeys({ table, count, by }: SplitRequest): Promise<SplitProposal> {
    return viewProposal(await this.#managers.proposeSplitKeys(table, { count, by }));
  }

  async events(): Promise<EventsView> {
    const { target } = this.#options;
    const [{ frame }, reading] = await Promise.all([this.#observe(), this.#events.read()]);
    const events = reading.last ? describeEvents(reading.last.value.events, target) : null;
    return { ...frame(gapOf("events", reading)), events };
  }

  /** Expires the cached answers. Call it after an action, so that the next view shows the action's effect. */
  expire(): void {
    for (const read of [this.#replies, this.#events, ...this.#nodes.values()]) read.expire();
    for (const { slots } of this.#tables.values()) slots.expire();
  }

  /**
   * Reads the cluster's state, and adds a sample to the charts' history.
   * Every view calls this, so sampling continues whichever view is open.
   */
  async #observe(): Promise<Observation> {
    const { target, cluster } = this.#options;
    const [replies, live, processes] = await Promise.all([
      this.#replies.read(),
      this.#live.read(),
      this.#processes.read(),
    ]);
    const processFindings = processes.last?.value ?? [];
    const { last, failure } = replies;
    const nowMs = this.#clock.wallMs();
    const snapshot = last && {
      ...last.value,
      processFindings,
      live: failure ? live.last?.value : presentValueOf(live),
    };
    if (snapshot && !failure) this.#history.add(snapshot, nowMs);
    const outage = failure ? describeOutage(failure, last?.atMs, target) : null;
    const frame = (...gaps: Gap[]): Frame => {
      const limitations = outage ? [] : explainGaps([gapOf("latency and traffic by table", live), ...gaps]);
      if (snapshot?.tables.some(({ isCountPartial }) => isCountPartial)) limitations.push(`${PARTIAL_COUNT_NOTE}.`);
      if (processes.failure) limitations.push(LATE_PROCESSES);
      return { nowMs, cluster: { ...cluster, name: nameCluster(target, snapshot?.nodes ?? []) }, outage, limitations };
    };
    return { snapshot, processFindings, frame };
  }

  #readsOf(name: string): TableReads {
    return watch(this.#tables, name, () => ({
      slots: new SharedRead(() => this.#managers.tableSlots(name), STATE_MS, this.#clock),
      ranges: new SharedRead(() => this.#managers.tableRanges(name), STATE_MS, this.#clock),
      keys: new SharedRead(() => this.#managers.tableKeys(name), SAMPLES_MS, this.#clock),
      slowCommands: new SharedRead(() => this.#managers.slowCommands(name), SAMPLES_MS, this.#clock),
      users: new SharedRead(() => this.#managers.tableUsers(name), SAMPLES_MS, this.#clock),
    }));
  }
}

/** Gets or creates an entry in `watched`, which is an LRU cache of at most MAX_WATCHED entries. */
function watch<T>(watched: Map<string, T>, key: string, create: () => T): T {
  const entry = watched.get(key) ?? create();
  watched.delete(key);
  watched.set(key, entry);
  for (const oldest of watched.keys()) if (watched.size > MAX_WATCHED) watched.delete(oldest);
  return entry;
}

async function askCluster(managers: ManagerClient): Promise<Replies> {
  const [status, nodes, tables] = await Promise.all([managers.status(), managers.nodes(), managers.tables()]);
  // Listing the moves runs the managers' planner, so skip that request if no move is running or pending.
  const isMoving = status.moves !== undefined && !isAtRest(status.moves);
  const [moves, backups] = await Promise.all([
    isMoving ? managers.moves().catch(ignoreSettling) : undefined,
    status.backup && managers.backups(),
  ]);
  const members = nodes.filter(({ state }) => state !== "retired");
  const retiredNames = nodes.filter(({ state }) => state === "retired").map(({ name }) => name);
  return { status, nodes: members, retiredNames, tables, moves: moves?.moves ?? [], backups: backups?.backups ?? [] };
}

function ignoreSettling(error: unknown): undefined {
  if (codeOf(error) !== "ManagerSettling") throw error;
  return undefined;
}

function findTable({ tables }: Snapshot, name: string): TableReply {
  const table = tables.find((one) => one.name === name);
  if (table === undefined) throw new OperatingError("NotFound", `there is no table ${name}`);
  return table;
}

function gapOf(what: string, reading: Reading<object & { readonly missing?: readonly MissingNode[] }>): Gap {
  return { what, failure: reading.failure, missing: presentValueOf(reading)?.missing ?? [] };
}
