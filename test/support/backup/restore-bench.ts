/**
 * Runs `runRestore` in the test's process, from an `ArchivedNode`'s archive into another node.
 * A proxy in front of that node can drop or delay writes, and break connections.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { restoreExitCodeOf } from "../../../backup/restore/exit-codes.ts";
import { runRestore } from "../../../backup/restore/run-restore.ts";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { RestoreRequest } from "../../../operator/cli/backup/restore-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { RespClient } from "../clients/resp-client.ts";
import { LiveNode } from "../nodes/live-node.ts";
import { APPROXIMATE } from "../nodes/phantom-keys.ts";
import { ArchivedNode } from "./archived-node.ts";

/**
 * The restore's timers run this many times as fast, so its lease expires sooner. Wall time stays real, because keys expire by it.
 */
const FACTOR = 5;
const system = new SystemClock();
const clock: Clock = {
  wallMs: () => system.wallMs(),
  monotonicMs: () => system.monotonicMs() * FACTOR,
  after: (delayMs, run) => system.after(delayMs / FACTOR, run),
};

/** The layouts of the source table and the target table. A table with split keys is a Range table. */
export interface BenchShapes {
  readonly sourceSlots?: number;
  readonly targetSlots?: number;
  readonly sourceSplitKeys?: readonly string[];
  readonly targetSplitKeys?: readonly string[];
  readonly isSourceApproximate?: boolean;
  readonly isTargetApproximate?: boolean;
}

/** Awaits a restore, and returns its failure as "EXIT_CODE ERROR_CODE: MESSAGE", or "no failure". */
export function failureOf(restoring: Promise<void>): Promise<string> {
  return restoring.then(
    () => "no failure",
    (error: unknown) => `${restoreExitCodeOf(error)} ${codeOf(error)}: ${messageOf(error)}`,
  );
}

export class RestoreBench {
  readonly source: ArchivedNode;
  readonly target: LiveNode;
  /** A client that is connected directly to the target, bypassing the proxy. */
  readonly client: RespClient;
  readonly scratchDir = mkdtempSync(join(tmpdir(), "pika-scratch-"));
  /** The combined output of all `restore` calls so far. */
  output = "";
  /**
   * Maps each latin1 chunk that a restore sends to the text that the target receives. Returning undefined closes the connection.
   */
  filter: (text: string) => string | undefined | Promise<string | undefined> = (text) => text;
  dropsReplies = false;
  /** The proxy's sockets: `near` ones are connected to a restore, and `far` ones to the target. */
  readonly #sockets = { near: new Set<Socket>(), far: new Set<Socket>() };
  readonly #proxy = createServer((socket) => void this.#relay(socket));

  private constructor(source: ArchivedNode, target: LiveNode) {
    this.source = source;
    this.target = target;
    this.client = new RespClient(target.port);
  }

  static async start(shapes: BenchShapes = {}): Promise<RestoreBench> {
    const { sourceSlots = 4, targetSlots = 4, sourceSplitKeys, targetSplitKeys: splitKeys } = shapes;
    const kind = shapes.isTargetApproximate && APPROXIMATE;
    const target = await LiveNode.start({ slots: targetSlots, splitKeys, cacheBytes: 32 * 1024 * 1024, ...kind });
    const source = await ArchivedNode.start(sourceSlots, sourceSplitKeys, shapes.isSourceApproximate);
    const bench = new RestoreBench(source, target);
    await new Promise<void>((resolve) => bench.#proxy.listen(0, "127.0.0.1", resolve));
    return bench;
  }

  restore(over: Partial<RestoreRequest> = {}, signal = new AbortController().signal): Promise<void> {
    const request: RestoreRequest = {
      url: this.source.url,
      endpoint: "",
      region: "",
      caFile: "",
      table: "orders",
      clusterId: "",
      time: "",
      backup: "",
      dryRun: false,
      once: false,
      scratchDir: this.scratchDir,
      patience: 200,
      targetPassword: undefined,
      targetPasswordFile: "",
      targetCaFile: "",
      targetTlsServerName: "",
      targetUrl: `redis://127.0.0.1:${(this.#proxy.address() as AddressInfo).port}`,
      ...over,
    };
    const write = (text: string) => {
      this.output += text;
    };
    const output = new Output({ isTty: false, columns: 200, write });
    return runRestore(request, { clock, output, random: () => 0, signal });
  }

  /**
   * Breaks the proxy's connections.
   * With `near`, breaks only the restore's side, so the target still receives a chunk that `filter` is delaying.
   */
  breakConnections(side?: "near"): void {
    for (const socket of [...this.#sockets.near, ...(side ? [] : this.#sockets.far)]) socket.destroy();
  }

  async stop(): Promise<void> {
    this.breakConnections();
    this.#proxy.close();
    this.client.close();
    await Promise.all([this.source.stop(), this.target.stop()]);
    rmSync(this.scratchDir, { recursive: true, force: true });
  }

  async #relay(socket: Socket): Promise<void> {
    const upstream = connect({ host: "127.0.0.1", port: this.target.port }).setNoDelay();
    this.#sockets.near.add(socket.setNoDelay().on("error", () => {}));
    this.#sockets.far.add(upstream.on("error", () => {}));
    upstream.on("data", (chunk) => this.dropsReplies || socket.write(chunk)).on("end", () => socket.end());
    try {
      for await (const chunk of socket) {
        const text = await this.filter((chunk as Buffer).toString("latin1"));
        if (text === undefined || upstream.destroyed) break;
        upstream.write(text, "latin1");
      }
    } catch {
      // The restore has closed the connection.
    }
    upstream.end();
  }
}

/** Starts a bench that stops after the current test. Call it in a test or in `beforeEach`. */
export async function startBench(shapes: BenchShapes = {}): Promise<RestoreBench> {
  const bench = await RestoreBench.start(shapes);
  onTestFinished(() => bench.stop());
  return bench;
}
