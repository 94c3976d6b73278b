/**
 * Runs a real archiver against three real data planes, with an in-memory network and object store, in virtual time.
 * The test triggers replication itself, so it decides which writes a failover loses.
 * `restore` checks the archive independently of the product's restore code, by following the chain of the entries' CRCs.
 */

import { unpackDocument } from "../../../backup/archive/container.ts";
import { baseDoneKey, basePartKey, basesFolder, logFolder, tableFolder } from "../../../backup/archive/names.ts";
import { baseCopySchema, entriesOfRun, unpackLog, unpackPart } from "../../../backup/archive/objects.ts";
import { Archiver } from "../../../backup/archiver/archiver.ts";
import { NodeLinks } from "../../../backup/archiver/node-links.ts";
import { assert, present } from "../../../node/base/assert.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { readU64, viewOf } from "../../../node/binlog/entry.ts";
import { listLogEnds } from "../../../node/member/insight/log-ends.ts";
import { backupReportSchema, type TableBackup, type WantedBackup } from "../../../node/meta/api/backup-api.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { ArchiveSource } from "../../../node/replication/archive-source.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import { previousCrcOf } from "../../../node/replication/log-view.ts";
import { ArchiveEnds } from "../../../node/replication/stop/archive-ends.ts";
import type { LogPosition } from "../../../node/wire/replication/binlog-sync.ts";
import { joinLogEnds, makeMoment } from "../../../operator/manager/backup/core/backup-moments.ts";
import { CompressionClock } from "../clocks/compression-clock.ts";
import { topologyWith } from "../nodes/scripted-topology.ts";
import { MemoryLink, type NetworkSide } from "../replication/memory-network.ts";
import { ReplicaMachine } from "../replication/replica-machine.ts";
import { TABLE } from "../storage/test-log.ts";
import { CLUSTER, nodeIdOf, topologyNode } from "../topology-arbitrary.ts";
import { MemoryObjectStore } from "./memory-object-store.ts";

export const SLOTS = 2;
export const DAY_MS = 86_400_000;
export const ORDERS: TopologyTable = {
  id: TABLE,
  name: "orders",
  slots: SLOTS,
  replicas: 3,
  hashSeed: "0000000100000002",
  passwordHashes: [],
  consistency: "Asynchronous",
  clientRouting: "Forward",
  isArchived: true,
};
export const FOLDER = tableFolder(CLUSTER, ORDERS);
const NODES = [0, 1, 2];
const STEP_MS = 50;
/** A timeout that never expires, because the test decides how long the archiver may take to stop. */
const NEVER_MS = 1000 * DAY_MS;
const DEADLINE_MS = 40_000;

export interface RunningArchiver {
  readonly archiver: Archiver;
  readonly links: MemoryLink[];
  readonly nodeLinks: NodeLinks;
  stop(): Promise<void>;
  /** Signals the archiver to stop, and resolves when it has. Unlike with `stop`, the caller must advance the virtual clock. */
  signalStop(): Promise<void>;
  /** Simulates a crash: no further request of this archiver reaches the store or a node. */
  kill(): void;
}

export class ArchiverWorld {
  readonly clock = new CompressionClock();
  readonly store = new MemoryObjectStore();
  /** How far each wall clock is ahead of `clock`, which has the true time. */
  readonly offsetsMs = { nodes: [0, 0, 0], archiver: 0, store: 0 };
  readonly machines = NODES.map((node) => new ReplicaMachine(this.#clockAt(() => this.offsetsMs.nodes[node] ?? 0)));
  readonly archivers: RunningArchiver[] = [];
  /** The last log position of each slot after every write and every failover, oldest first. */
  readonly history: { readonly timeMs: number; readonly positions: readonly LogPosition[] }[] = [];
  wanted: WantedBackup[] | undefined = [];
  isManagerUp = true;
  /** The end of the restorable windows that an earlier archiver reported, as the manager passes it on to a new archiver. */
  reportedMs = 0;
  table: TopologyTable | undefined = ORDERS;
  leader = 0;
  /** The nodes that have replicas in the topology, and the one of them that a move is removing. */
  holders = NODES;
  leaving: number | undefined;
  epoch = 1;
  featureLevel = MAX_FEATURE_LEVEL;
  readonly #prng: Prng;
  readonly #ends = NODES.map(() => new ArchiveEnds({ clock: this.clock, logger: silentLogger }));
  readonly #sources = this.machines.map(
    (machine, node) =>
      new ArchiveSource({ find: (...slot) => machine.host.find(...slot) }, () => this.topology, this.#ends[node]),
  );
  #term = 1;
  #runCount = 0;
  #valueCount = 0;

  private constructor(seed: number) {
    this.#prng = new Prng(seed);
    this.store.clock = this.#clockAt(() => this.offsetsMs.store);
  }

  static async create(seed = 1, table = ORDERS): Promise<ArchiverWorld> {
    const world = new ArchiverWorld(seed);
    world.table = table;
    for (const [node, machine] of world.machines.entries()) {
      await world.#startMachine(machine, table);
      await machine.host.create(world.slots.map((slot) => ({ table: TABLE, slot, replica: replicaOf(node, slot) })));
    }
    await world.#takeRoles();
    return world;
  }

  get slots(): number[] {
    return Array.from({ length: SLOTS }, (_, slot) => slot);
  }

  get topology(): Topology {
    const assignments = this.slots.map((slot) => ({
      term: this.#term,
      leader: this.holders.indexOf(this.leader),
      replicas: this.holders.map((node) => ({ id: replicaOf(node, slot), node: nodeIdOf(node + 1) })),
      ...(this.leaving !== undefined && { move: { from: replicaOf(this.leaving, slot) } }),
    }));
    return topologyWith({
      epoch: this.epoch,
      featureLevel: this.featureLevel,
      nodes: new Map(NODES.map((node) => [nodeIdOf(node + 1), topologyNode(node + 1)])),
      tables: new Map(this.table && [[TABLE, this.table]]),
      assignments: new Map([[TABLE, assignments]]),
    });
  }

  /** The newest archiver's report on the table. */
  get report(): TableBackup | undefined {
    return this.archivers.at(-1)?.archiver.report.tables[0];
  }

  machine(node: number): ReplicaMachine {
    return present(this.machines[node], "a machine");
  }

  endsOf(node: number): ArchiveEnds {
    return present(this.#ends[node], "a node");
  }

  /** Records the current log positions for a named backup, as the manager does. */
  recordMoment(): Pick<WantedBackup, "moment" | "timeMs"> {
    const answers = this.machines.map(({ host }) => listLogEnds(host.all(), [ORDERS.id]));
    const moment = makeMoment([ORDERS], joinLogEnds(answers));
    assert("tables" in moment, "every slot has a leader");
    return { moment, timeMs: moment.timeMs };
  }

  startArchiver({ retentionMs = 7 * DAY_MS, copyEveryMs = DAY_MS, verifyPeriodMs = 0 } = {}): RunningArchiver {
    const clock = this.#clockAt(() => this.offsetsMs.archiver);
    let isAlive = true;
    const store = new MemoryObjectStore();
    Object.assign(store, { objects: this.store.objects, clock: this.store.clock });
    store.before = (...call) => (isAlive ? this.store.before(...call) : new Promise(() => {}));
    const answer = async <T>(value: () => T): Promise<T> => {
      assert(this.isManagerUp, "a manager answers");
      return value();
    };
    const nodeLinks = new NodeLinks(clock, () => undefined);
    const archiver = new Archiver(
      {
        run: String(++this.#runCount).padStart(16, "0"),
        retentionMs,
        verifyPeriodMs,
        finishMs: NEVER_MS,
        nextCopyMs: (timeMs) => timeMs + copyEveryMs,
      },
      {
        clock,
        store,
        logger: silentLogger,
        links: nodeLinks,
        onTopology: () => {},
        manager: {
          topology: () => answer(() => this.topology),
          reportBackup: (report) =>
            answer(
              () =>
                backupReportSchema.parse(report) && {
                  epoch: this.epoch,
                  wanted: this.wanted,
                  ...(report.tables.length === 0 && { reported: [{ id: TABLE, untilMs: this.reportedMs }] }),
                },
            ),
        },
      },
    );
    const stopping = new AbortController();
    const ended = archiver.run(stopping.signal);
    const running: RunningArchiver = {
      archiver,
      nodeLinks,
      links: [],
      stop: async () => {
        stopping.abort();
        await this.finish(ended);
        running.kill();
      },
      signalStop: () => {
        stopping.abort();
        return ended;
      },
      kill: () => {
        isAlive = false;
        stopping.abort();
        for (const link of running.links) link.break();
        this.archivers.splice(this.archivers.indexOf(running), 1);
      },
    };
    this.archivers.push(running);
    for (const node of NODES) this.#link(running, node);
    return running;
  }

  /** Breaks the links from all archivers to a node. Returns a function that reconnects them. */
  cut(node: number): () => void {
    for (const { links } of this.archivers) links[node]?.break();
    return () => {
      for (const running of this.archivers) if (!running.links[node]?.isOpen) this.#link(running, node);
    };
  }

  /** Makes `count` writes in each slot, and returns their timestamp. No other call of `write` uses the same millisecond. */
  async write(count = 3, { isReplicated = true } = {}): Promise<number> {
    await this.clock.advanceAsync(2);
    const leader = this.machine(this.leader);
    leader.plane.executors.endTurn();
    for (const slot of this.slots) leader.write(slot, count, this.#valueCount);
    this.#valueCount += count;
    leader.plane.executors.endTurn();
    const timeMs = this.clock.wallMs();
    this.history.push({ timeMs, positions: this.slots.map((slot) => leader.replica(slot).last) });
    if (isReplicated) await this.#replicate();
    await this.clock.advanceAsync(2);
    return timeMs;
  }

  /** Makes `node` the leader of all slots. The writes that have not been replicated to it are lost. */
  async failOver(node: number): Promise<void> {
    await this.clock.advanceAsync(2);
    const old = this.machine(this.leader);
    const positions = this.slots.map((slot) => this.machine(node).replica(slot).last);
    this.leader = node;
    this.#term++;
    this.epoch++;
    this.history.push({ timeMs: this.clock.wallMs(), positions });
    await this.#takeRoles();
    for (const [slot, position] of positions.entries()) {
      if ((await this.finish(old.replica(slot).cutBehind(position))).kind !== "cut") await this.recopy(old, slot);
    }
  }

  /** Kills a follower's process, and starts it again. */
  async restart(node: number): Promise<void> {
    const machine = this.machine(node);
    await machine.crash("kill");
    await this.#startMachine(machine, present(this.table, "a table"));
    for (const slot of this.slots) machine.replica(slot).becomeFollower(this.#term);
  }

  /** Installs the leader's snapshot on a follower, whose log then begins at the snapshot's position. */
  async recopy(follower: ReplicaMachine, slot: number): Promise<void> {
    const copy = async () => {
      const source = await this.machine(this.leader).replica(slot).openSnapshot();
      const sink = await follower.replica(slot).installSnapshot(source);
      for (let some = await source.next(65_536); some.length > 0; some = await source.next(65_536))
        await sink.write(some);
      await sink.commit();
      await source.close();
    };
    await this.finish(copy());
  }

  /** Advances virtual time until `isReached` returns a truthy value. Fails after `DEADLINE_MS` of real time. */
  async until(isReached: () => unknown): Promise<void> {
    const real = new SystemClock();
    const deadlineMs = real.monotonicMs() + DEADLINE_MS;
    while (!isReached()) {
      assert(real.monotonicMs() < deadlineMs, `${isReached} comes true; the report is ${JSON.stringify(this.report)}`);
      await this.clock.advanceAsync(STEP_MS);
    }
  }

  async finish<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = Promise.allSettled([work]).then(() => (isSettled = true));
    await this.until(() => isSettled);
    await settled;
    return await work;
  }

  /** Waits until the archiver reports that the table can be restored up to the current time. */
  async archived(): Promise<void> {
    const nowMs = this.clock.wallMs();
    await this.until(() => (this.report?.windows.at(-1)?.untilMs ?? 0) >= nowMs);
  }

  /** Restores the archive up to `timeMs` into a new data plane, and returns each slot's log position and data digest. */
  async restore(timeMs: number): Promise<{ positions: LogPosition[]; digests: string[] }> {
    const objects = [...this.store.objects]
      .map(([key, bytes]) => ({ key, bytes }))
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    const entries = new Map<number, Buffer>();
    let ends: readonly { position: LogPosition }[] | undefined;
    for (const object of objects.filter(({ key }) => key.startsWith(logFolder(FOLDER)))) {
      const { header, runs } = await unpackLog(object);
      for (const bytes of runs) {
        for (const entry of entriesOfRun({ ...object, bytes })) entries.set(crc32(entry, 0, entry.length), entry);
      }
      if (header.windows.some(({ fromMs, untilMs }) => fromMs <= timeMs && timeMs <= untilMs)) ends = header.slots;
      if (ends !== undefined) break;
    }
    const copies = objects
      .filter(({ key }) => key.startsWith(basesFolder(FOLDER)) && key.endsWith(baseDoneKey("")))
      .map((object) => ({
        folder: object.key.slice(0, -baseDoneKey("").length),
        ...unpackDocument(baseCopySchema, object),
      }));
    const machine = await ReplicaMachine.withReplicas(SLOTS);
    for (const [slot, { position }] of present(ends, `a window with ${timeMs}`).entries()) {
      const findBase = (crc: number) =>
        copies.find((copy) => copy.slot === slot && copy.timeMs <= timeMs && copy.position.crc === crc);
      const log: Buffer[] = [];
      let { crc } = position;
      for (; findBase(crc) === undefined; crc = previousCrcOf(log[0] as Buffer)) {
        log.unshift(present(entries.get(crc), `an entry of slot ${slot} between its base copy and ${timeMs}`));
      }
      const base = present(findBase(crc), "a base copy");
      const replica = machine.replica(slot);
      replica.becomeFollower(this.#term);
      const sink = await replica.installSnapshot(base);
      for (let part = 0; part < base.partCount; part++) {
        const key = basePartKey(base.folder, part);
        await sink.write([...(await unpackPart({ key, bytes: present(this.store.objects.get(key), key) })).entries]);
      }
      await sink.commit();
      const result = replica.appendFromLeader(log.filter((entry) => readU64(viewOf(entry), 24) <= timeMs));
      assert(result.kind === "appended", "the log continues the base copy");
      await replica.applyAll();
    }
    return { positions: this.slots.map((slot) => machine.replica(slot).last), digests: await this.#digests(machine) };
  }

  /** Returns the leader's current log positions and data digests. A `restore` to the current time must return the same. */
  async current(): Promise<{ positions: readonly LogPosition[]; digests: string[] }> {
    const leader = this.machine(this.leader);
    return { positions: this.slots.map((slot) => leader.replica(slot).last), digests: await this.#digests(leader) };
  }

  positionsAt(timeMs: number): readonly LogPosition[] | undefined {
    return this.history.findLast((one) => one.timeMs <= timeMs)?.positions;
  }

  #clockAt(offsetMs: () => number): Clock {
    const { clock } = this;
    return {
      wallMs: () => clock.wallMs() + offsetMs(),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, run) => clock.after(delayMs, run),
    };
  }

  #digests(machine: ReplicaMachine): Promise<string[]> {
    return Promise.all(this.slots.map((slot) => machine.replica(slot).digest()));
  }

  #startMachine(machine: ReplicaMachine, table: TopologyTable): Promise<void> {
    return machine.start({
      isArchived: () => this.table?.isArchived === true,
      hasOrderedKeys: () => table.orderedKeys === true,
      isApproximate: () => table.keyCount === "Approximate",
      level: () => this.featureLevel,
    });
  }

  async #takeRoles(): Promise<void> {
    for (const node of NODES.filter((one) => one !== this.leader)) {
      for (const slot of this.slots) this.machine(node).replica(slot).becomeFollower(this.#term);
    }
    for (const slot of this.slots) await this.finish(this.machine(this.leader).replica(slot).becomeLeader(this.#term));
  }

  async #replicate(): Promise<void> {
    for (const node of NODES.filter((one) => one !== this.leader)) {
      const follower = this.machine(node);
      for (const slot of this.slots) {
        const next = follower.replica(slot).last.index + 1;
        const entries = this.machine(this.leader).replica(slot).entriesFrom(next, Number.POSITIVE_INFINITY);
        if (entries === undefined) await this.recopy(follower, slot);
        else assert(follower.replica(slot).appendFromLeader(entries).kind === "appended", "a follower agrees");
      }
      follower.plane.executors.endTurn();
    }
  }

  #link(running: RunningArchiver, node: number): void {
    const side = (id: number, part: Omit<NetworkSide, "node">) => ({
      node: nodeIdOf(id),
      handlers: part.handlers,
      onOpen: (channel: Channel) => part.onOpen?.(channel),
      onClose: part.onClose.bind(part),
      onDrain: (channel: Channel) => part.onDrain?.(channel),
    });
    const [source, ends] = [side(node + 1, this.#sources[node] as ArchiveSource), this.endsOf(node)];
    const onClose: ArchiveSource["onClose"] = (channel) => {
      source.onClose(channel);
      ends.onClose(channel);
    };
    const sides = {
      dialer: side(9, running.nodeLinks),
      acceptor: { ...source, handlers: { ...source.handlers, ...ends.handlers }, onClose },
    };
    running.links[node] = new MemoryLink(sides, this.clock, this.#prng);
    running.links[node].open();
  }
}

function replicaOf(node: number, slot: number) {
  return replicaId(10 * (node + 1) + slot);
}
