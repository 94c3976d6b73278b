/** Starts nodes with an empty cache, on a remote disk that holds the data set of data.ts. */

import { createHash } from "node:crypto";
import { expect, onTestFinished } from "vitest";
import { Argv } from "../../node/base/argv.ts";
import { present } from "../../node/base/assert.ts";
import type { DataPlane } from "../../node/data-plane.ts";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import type { Topology } from "../../node/meta/topology/topology.ts";
import { readEntries } from "../../node/shard/replica/load-entries.ts";
import { type Decoded, isErrorReply } from "../support/clients/reply-decoder.ts";
import { type Command, RespClient } from "../support/clients/resp-client.ts";
import { LiveNode } from "../support/nodes/live-node.ts";
import type { ScriptedTopology } from "../support/nodes/scripted-topology.ts";
import { createDataPlane, runAtLeader, type TestDisk } from "../support/storage/test-data-plane.ts";
import { expandEach, fillCommands } from "./data.ts";
import { type DiskUse, RemoteDisk } from "./remote-disk.ts";

export interface Shape {
  readonly slots: number;
  readonly cacheBytes: number;
  readonly poolThreads?: number;
  /**
   * Returns the commands that create a custom data set, which must include the keys `spare:#`.
   * The function must have a name, because filled disks are cached under that name.
   */
  readonly fill?: () => Command[];
}

export const USUAL_SHAPE: Shape = { slots: 1, cacheBytes: 16 * 1024 * 1024 };
/** After this many reads, a node has noticed that its disk is remote. */
const FIRST_READS = 8;

const filledDisks = new Map<string, Promise<TestDisk>>();

export class ColdNode {
  readonly disk: RemoteDisk;
  readonly node: LiveNode;
  readonly client: RespClient;
  readonly #shape: Shape;

  private constructor(disk: RemoteDisk, node: LiveNode, shape: Shape) {
    this.disk = disk;
    this.node = node;
    this.client = new RespClient(node.port);
    this.#shape = shape;
  }

  /** Starts a node with a cold cache, which has already noticed that its disk is remote. The node is stopped when the test ends. */
  static async open(shape = USUAL_SHAPE): Promise<ColdNode> {
    const cold = await ColdNode.#start(await ColdNode.#copyDisk(shape), shape);
    onTestFinished(() => cold.#stop());
    for (const command of expandEach("GET spare:#", FIRST_READS)) await cold.ask(command);
    cold.disk.takeUse();
    return cold;
  }

  /** Like `open`, but disk reads take no time. The node's results serve as the reference for those on a remote disk. */
  static async openFast(slots: number): Promise<ColdNode> {
    const shape = { ...USUAL_SHAPE, slots };
    const fast = await ColdNode.#start(Object.assign(await ColdNode.#copyDisk(shape), { isFast: true }), shape);
    onTestFinished(() => fast.#stop());
    return fast;
  }

  static async #start(disk: RemoteDisk, shape: Shape): Promise<ColdNode> {
    const options = { ...shape, disk, clock: disk.clock, server: { slowLogMicros: -1 } };
    return new ColdNode(disk, await disk.run(LiveNode.start(options)), shape);
  }

  static async #copyDisk({ slots, fill = fillCommands }: Shape): Promise<RemoteDisk> {
    return new RemoteDisk(
      await filledDisks.getOrInsertComputed(`${fill.name} ${slots}`, () => ColdNode.#fill(slots, fill())),
    );
  }

  static async #fill(slots: number, commands: readonly Command[]): Promise<TestDisk> {
    const cold = await ColdNode.#start(new RemoteDisk(), { slots, cacheBytes: 16 * USUAL_SHAPE.cacheBytes });
    await cold.ask(...commands);
    // Keep the binlog short, because every test that copies this disk has to recover the binlog at startup.
    cold.releaseLog();
    cold.node.plane.log.writer.segmentBytes = 1;
    await cold.ask("SET last 1");
    await cold.#stop();
    return cold.disk;
  }

  /** Sends commands that must succeed, also inside an EXEC. Returns the last reply. */
  async ask(...commands: readonly Command[]): Promise<Decoded | undefined> {
    const reply = (await this.disk.run(this.client.askAll(commands))).at(-1);
    if (Array.isArray(reply)) expect(reply.filter(isErrorReply)).toEqual([]);
    return reply;
  }

  changeTopology(change: (topology: Topology) => Partial<Topology>): void {
    const source = this.node.source as ScriptedTopology;
    source.replace(change(source.value));
  }

  /** Marks the whole binlog as no longer needed by followers, so that the node may delete the part that it has flushed. */
  releaseLog(): void {
    for (const replica of this.node.plane.replicas.all())
      replica.setFollowerProgress({ needFrom: Infinity, copiesNeedFrom: Infinity, acknowledged: Infinity });
  }

  /** Returns a hash of these keys' values and of the number of keys. This sets `disk.isFast`, and leaves it set. */
  hashData(keys: readonly Buffer[]): Promise<string> {
    return this.disk.run(hashData(this.node.plane, this.disk, keys));
  }

  /**
   * Starts a follower with a cold cache, and replays on it all log entries that this node has written.
   * Returns the follower's disk statistics, and the hash of its `keys` as `hashData` computes it.
   */
  async replay(keys: readonly Buffer[] = []): Promise<DiskUse & { readonly dataHash: string }> {
    const { disk, plane, catchUp } = await this.follow();
    await catchUp();
    return { ...disk.takeUse(), dataHash: await disk.run(hashData(plane, disk, keys)) };
  }

  /** Starts a follower with a cold cache. `catchUp` replays on it the log entries that this node has written meanwhile. */
  async follow(): Promise<{ readonly disk: RemoteDisk; readonly plane: DataPlane; catchUp(): Promise<void> }> {
    const disk = await ColdNode.#copyDisk(this.#shape);
    const plane = createDataPlane(
      disk,
      { ...this.#shape, hasPeers: () => true, level: () => MAX_FEATURE_LEVEL },
      { clock: disk.clock, fatal: this.node.fatal },
    );
    await disk.run(plane.start());
    onTestFinished(() => disk.run(plane.stop()));
    disk.takeUse();
    const catchUp = async () => {
      for (const source of this.node.plane.replicas.all()) {
        const target = present(plane.replicas.find(source.table, source.slot), "the follower's replica");
        const bodies = await this.disk.run(readEntries(source, target.last.index + 1, Infinity));
        target.becomeFollower(source.term);
        target.appendFromLeader(present(bodies, "the leader's entries"));
        plane.executors.endTurn();
        await disk.runUntil(() => target.applied.index === target.last.index);
      }
    };
    return { disk, plane, catchUp };
  }

  async #stop(): Promise<void> {
    this.client.close();
    await this.disk.run(this.node.stop());
    expect(this.node.complaints).toEqual([]);
  }
}

async function hashData(plane: DataPlane, disk: RemoteDisk, keys: readonly Buffer[]): Promise<string> {
  const hash = createHash("sha1");
  disk.isFast = true;
  for (const replica of plane.replicas.all()) {
    if (replica.role !== "leader") await replica.becomeLeader(replica.term + 1);
    for (const argv of [Argv.of("DBSIZE"), ...keys.map((key) => Argv.of("DUMP", key))])
      hash.update(await runAtLeader(replica.shard, argv), "latin1");
  }
  return hash.digest("hex");
}
