/** What a node reports to the managers with each registration and heartbeat. */

import { type Clock, cpuMsOf } from "../base/clock.ts";
import { measureAnonymousBytes, measureMemory } from "../base/process/process-memory.ts";
import type { ClientServer } from "../clients/client-server.ts";
import type { DataPlane } from "../data-plane.ts";
import { recommendMemoryForStubs } from "../engine/stubs/stub-limit.ts";
import {
  type HeartbeatRequest,
  type NodeLoad,
  type PeerReport,
  REPLICA_CATCHING_UP,
  REPLICA_COPYING,
  REPLICA_IN_SYNC,
  REPLICA_ORPHANED,
  type ReplicaPosition,
} from "../meta/api/manager-api.ts";
import type { NodeId, TableId } from "../meta/ids.ts";
import { FOLLOWER_LAG_MS, RENEW_MS } from "../meta/lease-rules.ts";
import { MAX_NAMED_SLOTS, type SlotsAhead } from "../meta/reports/clock-report.ts";
import type { EngineReport } from "../meta/reports/engine-report.ts";
import type { FailingCopies } from "../meta/reports/failing-copies.ts";
import type { Topology } from "../meta/topology/topology.ts";
import type { Quotas } from "../quota/quotas.ts";
import type { FollowingStatus } from "../replication/streams/follower.ts";
import { CommandRate, countExecuted } from "./command-rate.ts";
import { DiskWaits } from "./disk-waits.ts";
import { ExpiryWatch } from "./expiry-watch.ts";
import type { NodeReport } from "./manager-agent.ts";
import { type ReplicaIndex, reportOrderedKeys } from "./ordered-keys-progress.ts";
import type { Peering } from "./peering.ts";
import { ReadLoad } from "./read-load.ts";
import { SlotLoads } from "./slot-loads.ts";
import { SlotTimes, type TableWork } from "./slot-times.ts";
import { ThreadLoad } from "./thread-load.ts";

/** A learner is not in sync while it has more entries than this to execute: a hand-over would have to wait for them. */
const LEARNER_LAG_ENTRIES = 20_000;

/**
 * A returning leader saves its lost writes slot by slot.
 * They are reported as one loss, once the count has been stable for this long.
 */
const LOST_SETTLE_MS = 2000;

/** The part of the node's disk meter that a member uses. */
export interface MeteredDisk {
  readonly blockedMs: number;
  readonly load: NodeLoad["diskLoad"];
  readonly speed: NodeLoad["diskSpeed"];
}

/** The parts of the node that a report reads. A getter returns undefined until its part has been created. */
export interface ReportSources {
  readonly clock: Clock;
  readonly plane: () => DataPlane | undefined;
  readonly peering: () => Peering | undefined;
  readonly server: () => ClientServer | undefined;
  readonly quotas?: () => Quotas | undefined;
  /** The slots' command rates, if they are shared with other readers. If absent, the reporter creates its own. */
  readonly loads?: SlotLoads;
  /** Returns the topology whose epoch the heartbeat names. If absent, no table is taken to have ordered keys. */
  readonly topology?: () => Topology | undefined;
  readonly isReady: () => boolean;
  /** Bytes that the data directory takes. */
  readonly diskBytes: () => number;
  readonly meter?: () => MeteredDisk | undefined;
  readonly memoryLimitBytes?: number;
  readonly storage?: () => EngineReport;
  /** How long the thread has worked since its start. Absent if that is not measured. */
  readonly busyMs?: () => number;
  /** How long the thread has waited for a core since its start. */
  readonly coreWaitMs?: () => number;
  /** How many commands this node's clients have sent to the table. */
  readonly clientCommandsOf?: (table: TableId) => number;
}

export class NodeReporter implements NodeReport {
  readonly #sources: ReportSources;
  /** For each peer without a link, the time at which that was first noticed. */
  readonly #silentSince = new Map<NodeId, number>();
  readonly #loads: SlotLoads;
  readonly #executed = new CommandRate();
  readonly #thread = new ThreadLoad();
  readonly #diskWaits = new DiskWaits();
  readonly #reads = new ReadLoad();
  readonly #expiry = new ExpiryWatch();
  readonly #slotTimes = new SlotTimes();
  #lostSeen = { entries: 0, sinceMs: 0 };
  #reportedLoss: NodeLoad["lostWrites"];

  constructor(sources: ReportSources) {
    this.#sources = sources;
    this.#loads = sources.loads ?? new SlotLoads();
  }

  isReady(): boolean {
    return this.#sources.isReady();
  }

  isRestored(): boolean {
    return this.#sources.plane()?.replicas.history.isRestored === true;
  }

  *positions(): Iterable<ReplicaPosition> {
    const plane = this.#sources.plane();
    if (plane === undefined) return;
    const { consensus, follower } = this.#sources.peering()?.replication ?? {};
    for (const log of plane.replicas.all()) {
      const { replica, role, term, last, shard } = log;
      // Skip a replica that is being dropped. Its id is 0, which would make the manager refuse the whole report.
      if (replica === 0) continue;
      const isCurrent = role === "leader" || follower?.isCurrent(log);
      const shown = isCurrent
        ? REPLICA_IN_SYNC
        : this.#stateOf(follower?.statusOf(log) ?? consensus?.formerStatusOf(log));
      // A leader begins its log with a no-op (ReplicaLog.begin). While that is the only entry, report index 0.
      // The manager then knows that even a follower that never connected lacks no data.
      const isUnwritten = last.index === 1 && shard.isServing && shard.recordCount === 0;
      const elected = consensus?.standingOf(shard);
      if (elected === undefined) yield [replica, term, isUnwritten ? 0 : last.index, shown];
      else yield [replica, term, isUnwritten ? 0 : last.index, shown, elected];
    }
  }

  #stateOf(status: FollowingStatus | undefined): number {
    if (status === undefined) return REPLICA_CATCHING_UP;
    const { state, isInSync, keepsUp, leader, wholeMs, unledSinceMs } = status;
    if (status.isTorn && state !== "copying") return REPLICA_CATCHING_UP;
    if (isInSync || keepsUp) {
      const isLearning = status.isCopyUnsynced || (status.isLearner && status.lagEntries > LEARNER_LAG_ENTRIES);
      return isLearning ? REPLICA_CATCHING_UP : REPLICA_IN_SYNC;
    }
    if (state === "copying") return REPLICA_COPYING;
    const askedMs = this.#sources.peering()?.replication.grants.askedMs(leader) ?? Number.POSITIVE_INFINITY;
    // The follower may take over if it was in sync shortly before its leader was last active.
    // From `unledSinceMs` on, the leader's node still answered but did not lead,
    // so it wrote nothing that the follower could miss.
    const mayTakeOver = wholeMs >= Math.min(askedMs, unledSinceMs ?? askedMs) - FOLLOWER_LAG_MS;
    return mayTakeOver ? REPLICA_ORPHANED : REPLICA_CATCHING_UP;
  }

  promises(kept: Topology | undefined): [NodeId, number][] {
    return this.#sources.peering()?.replication.granter.promises(kept) ?? [];
  }

  blockedReplicas(): Pick<HeartbeatRequest, "suspectReplicas" | "usedTerms" | "restoreWaits"> {
    const replication = this.#sources.peering()?.replication;
    const suspectReplicas = replication?.listSuspects() ?? [];
    const usedTerms = replication?.candidacies.listUsedTerms() ?? [];
    const restoreWaits = replication?.candidacies.listRestoreWaits() ?? [];
    return {
      ...(suspectReplicas.length > 0 && { suspectReplicas }),
      ...(usedTerms.length > 0 && { usedTerms }),
      ...(restoreWaits.length > 0 && { restoreWaits }),
    };
  }

  completeReplicas(): Pick<HeartbeatRequest, "stopRecords" | "intactReplicas"> {
    const replication = this.#sources.peering()?.replication;
    const stopRecords = replication?.cleanStop.listRecords() ?? [];
    const intactReplicas = replication?.intact.list() ?? [];
    return { ...(stopRecords.length > 0 && { stopRecords }), ...(intactReplicas.length > 0 && { intactReplicas }) };
  }

  startAwaitedSyncs(): Pick<HeartbeatRequest, "unsyncedReplicas"> {
    const unsyncedReplicas = this.#sources.peering()?.replication.startAwaitedSyncs() ?? [];
    return unsyncedReplicas.length > 0 ? { unsyncedReplicas } : {};
  }

  backlogs(): Pick<HeartbeatRequest, "backlogs"> {
    const backlogs = this.#sources.peering()?.replication.backlogs.measure() ?? [];
    return backlogs.length > 0 ? { backlogs } : {};
  }

  warmings(): HeartbeatRequest["warmings"] {
    return this.#sources.peering()?.replication.warmings.report();
  }

  moves(isFull: boolean): Pick<HeartbeatRequest, "slotLoads" | "copies"> {
    const { plane, peering, clock } = this.#sources;
    return {
      slotLoads: this.#loads.report([...(plane()?.replicas.all() ?? [])], clock.monotonicMs(), isFull),
      copies: peering()?.replication.follower.copies() ?? [],
    };
  }

  load(): NodeLoad {
    const { plane, server, clock } = this.#sources;
    const tables = new Map<TableId, { keys: number; bytes: number }>();
    const data = plane();
    if (data !== undefined) {
      for (const { table, role, shard } of data.replicas.all()) {
        if (role !== "leader") continue;
        const known = tables.getOrInsert(table, { keys: 0, bytes: 0 });
        known.keys += shard.recordCount;
        known.bytes += shard.data.usedBytes;
      }
    }
    const quotas = this.#sources.quotas?.()?.tables.map(({ status }) => status) ?? [];
    const orderedKeys = reportOrderedKeys(this.#indexes());
    const slotsAhead = this.#slotsAhead();
    const failingCopies = this.#failingCopies();
    const isApproximate = (table: TableId) => this.#sources.topology?.()?.tables.get(table)?.keyCount === "Approximate";
    const lateExpiry = data ? this.#expiry.report(data, clock.monotonicMs(), isApproximate) : [];
    const limitBytes = this.#sources.memoryLimitBytes;
    return {
      ...(slotsAhead.length > 0 && { slotsAhead }),
      ...(failingCopies.length > 0 && { failingCopies }),
      ...(lateExpiry.length > 0 && { lateExpiry }),
      ...(quotas.length > 0 && { quotas }),
      ...(orderedKeys.length > 0 && { orderedKeys }),
      opsPerSecond: Math.max(0, server()?.statistics.commandsPerSecond ?? 0),
      executedPerSecond: this.#executed.measure(countExecuted(data, server()), clock.monotonicMs()),
      connectedClients: server()?.clients.count ?? 0,
      memoryBytes: measureMemory().rss,
      // Round the limit down. A share of the machine's memory can be fractional, and a manager would then refuse the heartbeat.
      ...(limitBytes && { memory: { usedBytes: measureAnonymousBytes(), limitBytes: Math.floor(limitBytes) } }),
      diskBytes: this.#sources.diskBytes(),
      roomBytes: data?.room.roomBytes,
      ...(data && data.room.copyRoomBytes < data.room.roomBytes && { copyRoomBytes: data.room.copyRoomBytes }),
      ...(data?.room.archiveLogBytes && { archiveLogBytes: data.room.archiveLogBytes }),
      disk: data?.room.health.report,
      diskLoad: this.#sources.meter?.()?.load,
      diskSpeed: this.#sources.meter?.()?.speed,
      clock: this.#sources.peering()?.replication.clocks.report,
      storage: this.#sources.storage?.(),
      tables: [...tables].map(([table, { keys, bytes }]) => [table, keys, bytes]),
      thread: this.#threadReport(),
      reads: data && this.#readReport(data),
      lostWrites: this.#lostWrites(data?.lostEntryCount ?? 0),
    };
  }

  #threadReport(): NodeLoad["thread"] {
    const { plane, topology, busyMs, clock } = this.#sources;
    if (busyMs === undefined) return undefined;
    const account = plane()?.engine.account;
    const tableMs = new Map<TableId, number>();
    for (const table of topology?.()?.tables.keys() ?? []) tableMs.set(table, account?.tableMsOf(table) ?? 0);
    const nowMs = clock.monotonicMs();
    const tableCallMs = new Map<number | undefined, number>();
    for (const { table, blockedMs } of plane()?.engine.readers ?? [])
      tableCallMs.set(table, (tableCallMs.get(table) ?? 0) + blockedMs);
    const callMs = this.#sources.meter?.()?.blockedMs ?? 0;
    const sample = this.#diskWaits.subtract({
      nowMs,
      busyMs: busyMs(),
      cpuMs: cpuMsOf(clock),
      coreWaitMs: this.#sources.coreWaitMs?.() ?? 0,
      callMs,
      tableMs,
      tableCallMs,
    });
    const led = this.#slotTimes.report(nowMs, () => this.#listWork(sample.tableMs));
    return { ...this.#thread.report(sample), led };
  }

  #readReport({ engine }: DataPlane): NodeLoad["reads"] {
    const stubMemoryBytes = recommendMemoryForStubs(engine.stubs.measureNeededBytes(), engine.elasticCache.shares);
    const report = this.#reads.report({
      ...engine.measureCacheUse(),
      nowMs: this.#sources.clock.monotonicMs(),
      readers: engine.readers,
      hasBacklog: engine.stats.hasReadBacklog,
      isDelayingWrites: engine.flusher.writeDelayMs() > 0,
    });
    return stubMemoryBytes === undefined ? report : { ...report, stubMemoryBytes };
  }

  *#listWork(tableMs: ReadonlyMap<TableId, number>): Iterable<TableWork> {
    const { plane, topology, clientCommandsOf } = this.#sources;
    for (const [table, replicas] of Map.groupBy(plane()?.replicas.all() ?? [], (replica) => replica.table)) {
      yield {
        table,
        isTogether: topology?.()?.tables.get(table)?.leaders === "Together",
        chargedMs: tableMs.get(table) ?? 0,
        clientCommandCount: clientCommandsOf?.(table) ?? 0,
        replicas: replicas.map(({ replica: id, slot, role, shard }) => ({
          id,
          slot,
          isLeader: role === "leader",
          commandsPerSecond: this.#loads.rateOf(id),
          timedMs: shard.timedMs,
          index: shard.state.index,
        })),
      };
    }
  }

  #slotsAhead(): SlotsAhead {
    const [plane, tables] = [this.#sources.plane(), this.#sources.topology?.()?.tables];
    return [...Map.groupBy(plane?.findSlotsAhead() ?? [], ({ table }) => table)].flatMap(([id, found]) => {
      const table = tables?.get(id)?.name;
      const slots = found.slice(0, MAX_NAMED_SLOTS).map(({ slot }) => slot);
      const aheadMs = Math.max(...found.map((one) => one.aheadMs));
      return table === undefined ? [] : [{ table, count: found.length, slots, aheadMs }];
    });
  }

  #failingCopies(): FailingCopies {
    const { peering, topology } = this.#sources;
    const failing = peering()?.replication.follower.failingCopies() ?? [];
    return [...Map.groupBy(failing, ({ table }) => table)].flatMap(([id, found]) => {
      const table = topology?.()?.tables.get(id)?.name;
      return table === undefined ? [] : [{ table, count: found.length, reason: found[0]?.reason ?? "" }];
    });
  }

  *#indexes(): Iterable<ReplicaIndex> {
    const [plane, tables] = [this.#sources.plane(), this.#sources.topology?.()?.tables];
    if (plane === undefined || !tables?.values().some(({ orderedKeys }) => orderedKeys)) return;
    for (const { table, slot, replica, shard } of plane.replicas.all()) {
      if (replica === 0 || !tables.get(table)?.orderedKeys) continue;
      const { hasKeyIndex: isComplete = false, indexedShare: builtShare = 0 } = plane.engine.slot(table, slot) ?? {};
      yield { table, replica, keyCount: Math.max(0, shard.recordCount), isComplete, builtShare };
    }
  }

  #lostWrites(entries: number): NodeLoad["lostWrites"] {
    const { clock } = this.#sources;
    if (entries !== this.#lostSeen.entries) this.#lostSeen = { entries, sinceMs: clock.monotonicMs() };
    const ageMs = clock.monotonicMs() - this.#lostSeen.sinceMs;
    if (entries > (this.#reportedLoss?.entries ?? 0) && ageMs >= LOST_SETTLE_MS) {
      this.#reportedLoss = { entries, atMs: Math.round(clock.wallMs() - ageMs) };
    }
    return this.#reportedLoss;
  }

  peers(): readonly PeerReport[] {
    const nowMs = this.#sources.clock.monotonicMs();
    const peering = this.#sources.peering();
    if (peering === undefined) return [];
    const { grants } = peering.replication;
    return peering.peers().map(({ node, isLinked, lossPercent }) => {
      if (isLinked) this.#silentSince.delete(node);
      else if (!this.#silentSince.has(node)) this.#silentSince.set(node, nowMs);
      const since = this.#silentSince.get(node);
      const heardMs = grants.heardMs(node);
      const delayMs = Math.round((heardMs ?? 0) - (grants.askedMs(node) ?? 0));
      return {
        node,
        isReachable: isLinked,
        silentMs: since === undefined ? 0 : Math.round(nowMs - since),
        heardAgoMs: heardMs === undefined ? undefined : Math.round(nowMs - heardMs),
        delayMs: delayMs > RENEW_MS ? delayMs : undefined,
        isMissed: grants.isReportedMissed(node),
        lossPercent,
      };
    });
  }
}
