/**
 * Samples the metrics of a soak test. Each series is named by its subject and its kind, such as `node-0/descriptors`.
 *
 * Latency is probed continuously: nodes with a GET on the table `default`, and other processes with /healthz. An idle HTTP server
 * is probed at the same moments as a reference, because a busy machine slows that server down too.
 */

import { once } from "node:events";
import { cpSync, existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { Worker } from "node:worker_threads";
import { paginateListObjectsV2, S3Client } from "@aws-sdk/client-s3";
import { every, SystemClock } from "../../node/base/clock.ts";
import { ARCHIVER_PORT_OFFSET } from "../../operator/cli/backup/backup-plan.ts";
import { EmbeddedMetadataStore } from "../../operator/manager/store/embedded-store.ts";
import { rssAnonBytesOf } from "../bench/harness/server-process.ts";
import { parseSamples } from "../support/metric-samples.ts";
import { waitFor } from "../support/wait-for.ts";
import { p99Ratio, quantile, type Tolerance } from "./level.ts";
import type { Load } from "./load.ts";
import { NODES, PROCESSES, REPLICATOR, type Setup } from "./setup.ts";

const MIB = 2 ** 20;
const PROBE_PAUSE_MS = 100;
const REFERENCE = `const server = require("node:http").createServer((_, reply) => reply.end());
server.listen(0, "127.0.0.1", () => require("node:worker_threads").parentPort.postMessage(server.address().port));`;
const clock = new SystemClock();

/** The kinds of series, with how far each may rise. Those without a tolerance are recorded and not judged. */
const TOLERANCES = {
  /** The process's anonymous resident memory, which excludes mapped files, minus V8's young generation. */
  "resident MiB": { absolute: 8, share: 0.08 },
  /** Not judged, because V8 can double the young generation at any time, up to the limit that bin/pika sets. */
  "young generation MiB": undefined,
  /** JavaScript objects and buffers after a full garbage collection. This reveals far smaller leaks than the resident size. */
  "live heap MiB": { absolute: 2, share: 0 },
  /** Compiled code is subtracted from the live heap, because V8 keeps compiling for tens of minutes at this load. */
  "compiled code MiB": undefined,
  /**
   * A node's cache is subtracted from the live heap, because it grows and shrinks with spare memory. The
   * resident size includes it.
   */
  "cache MiB": undefined,
  descriptors: { absolute: 4, share: 0 },
  /** The absolute tolerance covers the log of the manager's LevelDB, which takes days to fill up and be compacted. */
  "disk MiB": { absolute: 4, share: 0.1 },
  /** Even linear growth from zero at most doubles a series between the compared thirds, so the tolerance must be far below 1. */
  "p99 ratio": { absolute: 0, share: 0.3 },
  "p99 ms": undefined,
  "requests/min": { absolute: 10, share: 0.2 },
  objects: { absolute: 10, share: 0.15 },
  "stored MiB": { absolute: 0.25, share: 0.15 },
  /** The size of the manager's metadata. It excludes the event timeline, which keeps growing for hundreds of faults. */
  "stored KiB": { absolute: 4, share: 0 },
  keys: { absolute: 8, share: 0.1 },
  "writes/min": { absolute: 10, share: 0.2 },
} as const satisfies Record<string, Tolerance | undefined>;

type Kind = keyof typeof TOLERANCES;
/** One value for each series. NaN means that the series could not be measured this time. */
export type Sample = Record<`${string}/${Kind}`, number>;

/** Returns how much a series may rise, or undefined if the series is only recorded and not judged. */
export function toleranceOf(series: keyof Sample): Tolerance | undefined {
  // The archiver pools the buffers of base copies. The pool grows by over 4 MiB at each new peak of concurrent copies.
  if (series === "archiver/live heap MiB") return { absolute: 7, share: 0 };
  return TOLERANCES[series.slice(series.indexOf("/") + 1) as Kind];
}

const sum = (values: readonly number[]) => values.reduce((a, b) => a + b, 0);

function directoryBytes(path: string): number {
  const entries = readdirSync(path, { recursive: true, encoding: "utf8" });
  return sum(entries.map((name) => statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0));
}

function askHealth(port: number): Promise<unknown> {
  return new Promise((resolve, reject) => {
    get({ host: "127.0.0.1", port, path: "/healthz" }, (reply) => reply.resume().on("close", resolve)).on(
      "error",
      reject,
    );
  });
}

export class Sampler {
  readonly #setup: Setup;
  readonly #httpPorts: ReadonlyMap<string, number>;
  readonly #latenciesMs = new Map<string, number[]>();
  /** The size of each process's young generation, from the last `sampleHeaps`. */
  readonly #youngBytes = new Map<string, number>();
  readonly #counters = new Map<string, { readonly count: number; readonly atMs: number }>();

  constructor(setup: Setup) {
    const { cluster } = setup;
    this.#setup = setup;
    this.#httpPorts = new Map<string, number>([
      ...NODES.map((name, node) => [name, cluster.httpPort(node)] as const),
      ["manager-0", cluster.portBase],
      ["archiver", cluster.portBase + ARCHIVER_PORT_OFFSET],
      [REPLICATOR, Number(/"httpPort":(\d+)/.exec(cluster.log(REPLICATOR))?.[1])],
    ]);
  }

  async startProbes(load: Load, cleanup: AsyncDisposableStack): Promise<void> {
    const reference = new Worker(REFERENCE, { eval: true });
    cleanup.defer(async () => void (await reference.terminate()));
    const [referencePort] = await once(reference, "message");
    const probes = new Map([["reference", () => askHealth(referencePort)]]);
    for (const [name, port] of this.#httpPorts) probes.set(name, () => askHealth(port));
    // Probe nodes with GET instead, because their /healthz is not answered by the thread that runs commands.
    for (const [index, name] of NODES.entries()) {
      const redis = load.connect(index);
      probes.set(name, () => load.read(redis));
    }
    const probeAll = () => {
      const startMs = clock.monotonicMs();
      const note = (name: string) => this.#latenciesMs.getOrInsert(name, []).push(clock.monotonicMs() - startMs);
      return Promise.allSettled([...probes].map(([name, probe]) => probe().then(() => note(name))));
    };
    const timer = every(clock, PROBE_PAUSE_MS, probeAll);
    cleanup.defer(() => timer.cancel());
  }

  /** Takes one sample of the series. Latencies and rates cover the time since the previous call. */
  async sample(): Promise<Sample> {
    const { cluster, pids, proxies } = this.#setup;
    const referenceMs = this.#latenciesMs.get("reference") ?? [];
    const sample: Sample = { "reference/p99 ms": quantile(referenceMs, 0.99) };
    for (const [name, pid = 0] of [...pids, ["supervisor", cluster.record.supervisor.pid] as const]) {
      sample[`${name}/resident MiB`] = (rssAnonBytesOf(pid) - (this.#youngBytes.get(name) ?? 0)) / MIB;
      sample[`${name}/descriptors`] = readdirSync(`/proc/${pid}/fd`).length;
    }
    for (const name of PROCESSES) {
      const latenciesMs = this.#latenciesMs.get(name) ?? [];
      sample[`${name}/disk MiB`] = this.#diskBytes(name) / MIB;
      sample[`${name}/p99 ms`] = quantile(latenciesMs, 0.99);
      sample[`${name}/p99 ratio`] = p99Ratio(latenciesMs, referenceMs);
    }
    for (const [name, proxy] of Object.entries(proxies))
      sample[`${name}/requests/min`] = this.#perMinute(name, proxy.requestCount());
    const metrics = await Promise.all(NODES.map((name) => this.#scrape(name)));
    for (const table of ["default", "app", "standby"]) {
      const total = (metric: string) => sum(metrics.map((one) => one.get(`${metric}{table="${table}"}`) ?? Number.NaN));
      sample[`table ${table}/keys`] = total("pika_table_keys");
      sample[`table ${table}/stored MiB`] = total("pika_table_bytes") / MIB;
    }
    Object.assign(sample, await this.#sampleArchive(), await this.#sampleMetadata());
    this.#latenciesMs.clear();
    return sample;
  }

  /**
   * Forces a garbage collection in every process, and samples the heaps. Call it rarely, because frequent forced collections
   * would hide a process that collects too late by itself.
   */
  async sampleHeaps(): Promise<Sample> {
    const { cluster, pids } = this.#setup;
    const sample: Sample = {};
    for (const name of PROCESSES) {
      const offset = cluster.log(name).length;
      process.kill(pids.get(name) as number, "SIGUSR2");
      const find = () =>
        /live bytes (\d+), code (\d+), young (\d+)\n/.exec(cluster.log(name).slice(offset))?.map(Number);
      const [, liveBytes = 0, codeBytes = 0, youngBytes = 0] = await waitFor(find, {
        what: `the live heap of ${name}`,
      });
      const cacheBytes = (await this.#scrape(name)).get("pika_node_cache_bytes") ?? 0;
      sample[`${name}/live heap MiB`] = (liveBytes - codeBytes - cacheBytes) / MIB;
      if (cacheBytes > 0) sample[`${name}/cache MiB`] = cacheBytes / MIB;
      sample[`${name}/compiled code MiB`] = codeBytes / MIB;
      sample[`${name}/young generation MiB`] = youngBytes / MIB;
      this.#youngBytes.set(name, youngBytes);
    }
    this.#latenciesMs.clear();
    return sample;
  }

  async #scrape(name: string): Promise<Map<string, number>> {
    return parseSamples(await (await fetch(`http://127.0.0.1:${this.#httpPorts.get(name)}/metrics`)).text());
  }

  #diskBytes(name: string): number {
    const path = this.#setup.cluster.dataOf(name);
    try {
      // An archiver has a directory only if it needs one.
      return name === "archiver" && !existsSync(path) ? 0 : directoryBytes(path);
    } catch {
      // A folder was removed during the walk.
      return Number.NaN;
    }
  }

  #perMinute(name: string, count: number): number {
    const [last, atMs] = [this.#counters.get(name), clock.monotonicMs()];
    this.#counters.set(name, { count, atMs });
    return last ? (60_000 * (count - last.count)) / (atMs - last.atMs) : Number.NaN;
  }

  async #sampleArchive(): Promise<Sample> {
    const { url, endpoint, region } = this.#setup.store.location();
    const client = new S3Client({ endpoint, region, forcePathStyle: true });
    const pages = paginateListObjectsV2({ client }, { Bucket: new URL(url).host });
    const all = await Array.fromAsync(pages).finally(() => client.destroy());
    const sizes = all.flatMap(({ Contents = [] }) => Contents.map(({ Size = 0 }) => Size));
    return { "archive/objects": sizes.length, "archive/stored MiB": sum(sizes) / MIB };
  }

  /** Measures the manager's metadata store. It reads a copy, because the manager keeps the original locked. */
  async #sampleMetadata(): Promise<Sample> {
    const { cluster } = this.#setup;
    const copy = join(cluster.dataDir, "metadata-copy");
    rmSync(copy, { recursive: true, force: true });
    cpSync(cluster.dataOf("manager-0"), copy, { recursive: true });
    const store = await EmbeddedMetadataStore.open(copy, clock);
    const { revision, entries } = await store.list("").finally(() => store.close());
    const kept = entries.filter(({ key }) => !key.includes("/events/"));
    return {
      "metadata/keys": entries.length,
      "metadata/stored KiB": sum(kept.map(({ key, value }) => key.length + value.length)) / 1024,
      "metadata/writes/min": this.#perMinute("metadata", revision),
    };
  }
}
