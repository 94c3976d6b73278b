/** The metrics of what all tables of a node share: its thread, memory, cache, disk and storage engine. */

import type { Durations } from "../base/durations.ts";
import type { Metrics } from "../base/metrics.ts";
import { measureAnonymousBytes } from "../base/process/process-memory.ts";
import type { WorkKind } from "../base/time/work-kinds.ts";
import { WORK_KINDS } from "../base/time/work-kinds.ts";
import { measureBusyMs } from "../clients/admin/event-loop-use.ts";
import type { DataPlane } from "../data-plane.ts";
import type { NodeStorage } from "../storage/node-storage.ts";
import type { DeviceCounters } from "../storage/speed/device-counters.ts";
import type { NodeFigures } from "./node-figures.ts";

export interface ObservedResources {
  readonly plane: DataPlane;
  readonly storage: NodeStorage;
  readonly figures: NodeFigures;
  readonly memoryLimitBytes: number;
  readonly cacheLimitBytes: number;
  readonly eventLoopDelays: Durations;
}

export function observeResources(metrics: Metrics, node: ObservedResources): void {
  const { plane, storage, figures } = node;
  const observe = (name: string, help: string, read: () => number) =>
    metrics.observe({ name: `pika_node_${name}`, help }, read);
  metrics.observeDurations(
    { name: "pika_node_event_loop_delay_seconds", help: "how late a timer of the command thread fires, every 100 ms" },
    () => [[[], node.eventLoopDelays]],
  );
  observe("event_loop_busy_seconds_total", "time that the command thread was not idle", () => measureBusyMs() / 1000);
  observe(
    "event_loop_disk_seconds_total",
    "part of the busy time in which the command thread was in calls to the disk",
    () => storage.meter.blockedMs / 1000,
  );
  observeDevice(metrics, storage);
  metrics.pace = figures.pace;
  metrics.observeEach(
    {
      name: "pika_node_background_seconds_total",
      help: "time of the command thread that background work took, by kind of work",
      labels: ["kind"],
    },
    () => (Object.keys(WORK_KINDS) as WorkKind[]).map((kind) => [[kind], plane.engine.account.totalMsOf(kind) / 1000]),
  );
  observe(
    "memory_used_bytes",
    "resident memory without mapped files, which the kernel can drop",
    measureAnonymousBytes,
  );
  observe(
    "memory_limit_bytes",
    "memoryBytes, or else the limit of the container or machine",
    () => node.memoryLimitBytes,
  );
  observe("cache_limit_bytes", "configured size of the record cache", () => node.cacheLimitBytes);
  observe(
    "cache_hits_total",
    "reads of records and pages that did not need the database",
    () => plane.engine.measureCacheUse().hits,
  );
  observe(
    "cache_misses_total",
    "reads of records and pages from the database",
    () => plane.engine.measureCacheUse().misses,
  );
  observe("cache_evictions_total", "entries dropped from the cache to make room", () => plane.engine.stats.evictions);
  observe(
    "swept_records_total",
    "records that sweeps have read in order, to remove expired keys, make stubs or correct approximate counts",
    () => plane.engine.sweeper.readCount + plane.engine.sweeper.stubReadCount,
  );
  observeStubs(observe, plane);
  observe("data_bytes", "size of the data directory, including the binlog", () => storage.diskBytes);
  observe("binlog_bytes", "size of the binlog", () => plane.log.sizeBytes());
  observe("engine_compactions_total", "compactions of the storage engine", () => figures.store.compactionCount);
  observe(
    "engine_compaction_seconds_total",
    "duration of finished compactions",
    () => figures.store.compactionMs / 1000,
  );
  observe(
    "engine_compaction_pending_bytes",
    "bytes that RocksDB still has to compact, estimated",
    () => figures.store.pendingCompactionBytes,
  );
  observe(
    "engine_write_stalls_total",
    "times that the storage engine held up writes for a flush or a compaction",
    () => figures.store.stallCount,
  );
  observe("engine_write_stall_seconds_total", "duration of finished write stalls", () => figures.store.stallMs / 1000);
}

/** These metrics have no sample on a system without counters for the device. */
function observeStubs(observe: (name: string, help: string, read: () => number) => void, plane: DataPlane): void {
  observe(
    "stub_bytes",
    "memory of the stubs, which spare the reads of overwritten, deleted and expired keys",
    () => plane.engine.stubs.sizeBytes,
  );
  observe("stub_hits_total", "reads that a stub has made needless", () => plane.engine.stubs.useCount);
  observe(
    "stub_coverage_ratio",
    "share of the last seconds' overwrites, deletions and expiries of uncached keys that had a stub; 1 if there were none",
    () => plane.engine.stubs.demand.coverage,
  );
  observe(
    "stub_mismatches_total",
    "sampled stubs that differed from the database",
    () => plane.engine.stubCheck.mismatchCount,
  );
}

function observeDevice(metrics: Metrics, storage: NodeStorage): void {
  const observe = (name: string, help: string, read: (totals: DeviceCounters) => number) =>
    metrics.observeEach({ name: `pika_node_disk_${name}_total`, help }, () =>
      storage.meter.totals ? [[[], read(storage.meter.totals)]] : [],
    );
  observe("reads", "read operations of the data volume's block device, if it has one", ({ readCount }) => readCount);
  observe("read_seconds", "summed duration of the device's read operations", ({ readMs }) => readMs / 1000);
  observe(
    "writes",
    "write operations of the data volume's block device, if it has one",
    ({ writeCount }) => writeCount,
  );
}
