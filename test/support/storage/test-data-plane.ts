/** Runs a node's data plane on an in-memory disk. A test can kill it or cut its power, and restart it on the surviving data. */

import { Argv } from "../../../node/base/argv.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Prng } from "../../../node/base/prng.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { DataPlane, type DataPlaneDeps, type DataPlaneOptions } from "../../../node/data-plane.ts";
import type { ReplicaId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import type { Outcome } from "../../../node/shard/executor.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import type { SlotShard } from "../../../node/shard/slot-shard.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { testMemory } from "../limits/test-memory.ts";
import { MemoryFileSystem } from "./memory-file-system.ts";
import { MemoryStore } from "./memory-store.ts";
import { LOG_IDENTITY, ONE_SLOT, TABLE } from "./test-log.ts";
import { TestRun } from "./test-run.ts";

const registry = new CommandRegistry<never>(loggedCommands);
const reply = new ReplyWriter(testMemory);
const MIB = 1024 * 1024;

type Words = readonly (string | number)[];

interface Execution {
  readonly outcome: Outcome;
  readonly reply: string;
}

/** An in-memory disk with a database and files. It survives the crash of a process. */
export class TestDisk {
  readonly store: MemoryStore;
  #files: MemoryFileSystem;

  /** @param original the disk whose contents this one starts with. */
  constructor(original?: Pick<TestDisk, "store" | "files">) {
    this.store = original?.store.copy() ?? new MemoryStore();
    this.#files = original?.files.takeOver() ?? new MemoryFileSystem();
  }

  get files(): MemoryFileSystem {
    return this.#files;
  }

  /** Detaches the files from a crashed process, so that its open handles and pending writes no longer affect the disk. */
  endProcess(): void {
    this.#files = this.#files.takeOver();
  }

  async losePower(seed: number): Promise<void> {
    this.#files.losePower(seed);
    this.store.losePower(new Prng(seed).nextBelow(1 + this.store.unsyncedBatchCount));
  }
}

export function createDataPlane(
  disk: TestDisk,
  options: Partial<DataPlaneOptions>,
  deps: Pick<DataPlaneDeps, "clock" | "fatal"> & Partial<DataPlaneDeps>,
): DataPlane {
  return new DataPlane(
    {
      paths: { root: "/data", binlog: "/data/binlog", lostWrites: "/data/lost-writes" },
      identity: LOG_IDENTITY,
      fsync: "no",
      cacheBytes: MIB,
      watermarkBytes: 0,
      hashKeyOf: () => ({ k0: 1, k1: 2 }),
      hasPeers: () => false,
      level: () => MAX_FEATURE_LEVEL,
      ...options,
    },
    {
      store: disk.store,
      files: disk.files,
      memory: testMemory,
      seeds: new Prng(7),
      resolve: (argv) => registry.resolve(argv),
      logger: silentLogger,
      ...deps,
    },
  );
}

/** Looks up the command that `argv` names. @throws Error unless the arguments are a valid data command. */
export function commandOf(argv: Argv): DataCommand {
  const command = registry.resolve(argv);
  if (typeof command === "string" || command.scope !== "data") throw new Error(String(command));
  return command;
}

function withReply(execute: () => Outcome): Execution {
  reply.rewind(0);
  return { outcome: execute(), reply: reply.buf.toString("latin1", 0, reply.length) };
}

/** Executes a command once, without retrying a cache miss or ending the current turn. */
export function executeAt(shard: SlotShard, argv: Argv): Execution {
  return withReply(() => shard.execute({ command: commandOf(argv), argv }, reply));
}

/** Runs a command without ending the current turn, and retries it after each cache miss. @throws Error if the slot refuses it. */
export async function runAtLeader(shard: SlotShard, argv: Argv): Promise<string> {
  for (;;) {
    const { outcome, reply: text } = executeAt(shard, argv);
    if (outcome === "done") return text;
    if (outcome === "long") return await new TestRun(shard, argv).finish();
    if (typeof outcome === "string") throw new Error(`${outcome} ${JSON.stringify(shard.refusal)}`);
    await outcome.loaded;
  }
}

export class TestDataPlane {
  readonly disk: TestDisk;
  readonly clock: VirtualClock;
  readonly plane: DataPlane;
  readonly seeds = new Prng(7);
  readonly fatals: unknown[] = [];
  /** The errors that the data plane has logged, such as exceptions from commands. */
  readonly failures: unknown[] = [];
  /** The number of the database in which `run` executes commands. */
  database = 0;
  readonly #options: Partial<DataPlaneOptions>;

  constructor(disk: TestDisk, options: Partial<DataPlaneOptions> = {}, wallMs?: number) {
    this.disk = disk;
    this.clock = new VirtualClock(wallMs);
    this.#options = options;
    const error = (fields: object) => void this.failures.push("error" in fields ? fields.error : fields);
    this.plane = createDataPlane(
      disk,
      { fsync: "always", segmentBytes: 10_000, ...options },
      {
        clock: this.clock,
        memory: testMemory,
        seeds: this.seeds,
        logger: { ...silentLogger, error },
        fatal: (cause) => this.fatals.push(cause),
      },
    );
  }

  /** Starts the data plane, and creates those of the first `slots` slots that do not exist. The replicas have no role yet. */
  async open(slots = 0): Promise<this> {
    await this.plane.start();
    const missing = Array.from({ length: slots }, (_, slot) => slot).filter(
      (slot) => !this.plane.replicas.find(TABLE, slot),
    );
    await this.plane.replicas.create(missing.map((slot) => ({ table: TABLE, slot, replica: (slot + 1) as ReplicaId })));
    return this;
  }

  /** Like `open`, but also makes every replica a leader. */
  async lead(slots: number): Promise<this> {
    await this.open(slots);
    return await this.leadAll();
  }

  async leadAll(): Promise<this> {
    for (const replica of this.plane.replicas.all()) await replica.becomeLeader(replica.term + 1);
    return this;
  }

  replica(slot: number): SlotReplica {
    const replica = this.plane.replicas.find(TABLE, slot);
    if (!replica) throw new Error(`no replica of slot ${slot}`);
    return replica;
  }

  shard(slot: number): SlotShard {
    return this.replica(slot).shard;
  }

  /** Executes a command once, without retrying a cache miss or ending the current turn. */
  execute(slot: number, ...parts: Words): Execution {
    return executeAt(this.shard(slot), Argv.of(...parts));
  }

  /** Executes the commands as one EXEC, without retrying a cache miss. */
  executeAll(slot: number, ...commands: readonly Words[]): Execution {
    const batch = commands.map((parts) => Argv.of(...parts)).map((argv) => ({ argv, command: commandOf(argv) }));
    return withReply(() => this.shard(slot).executeAll({ steps: batch, table: ONE_SLOT }, reply));
  }

  /** Runs a command without ending the current turn, and retries it after each cache miss. */
  run(slot: number, ...parts: Words): Promise<string> {
    return runAtLeader(this.shard(slot), Object.assign(Argv.of(...parts), { database: this.database }));
  }

  async endTurn(): Promise<string | undefined> {
    const error = this.plane.executors.endTurn();
    for (const replica of this.plane.replicas.all()) await replica.shard.undone();
    return error;
  }

  /** Runs GET for each key, and returns the replies. */
  async read(slot: number, keys: readonly string[]): Promise<readonly string[]> {
    const replies: string[] = [];
    for (const key of keys) replies.push(await this.run(slot, "GET", key));
    return replies;
  }

  /** Kills the process between two event-loop iterations. With `powerSeed`, the machine also loses power. */
  async die(powerSeed?: number): Promise<TestDisk> {
    this.disk.endProcess();
    await this.plane.engine.abandon();
    if (powerSeed === undefined) await this.disk.store.close();
    else await this.disk.losePower(powerSeed);
    return this.disk;
  }

  /** Kills the process as `die` does, and returns a new one on the same disk. Its replicas have no role yet. */
  async restart(powerSeed?: number): Promise<TestDataPlane> {
    return await new TestDataPlane(await this.die(powerSeed), this.#options, this.clock.wallMs()).open();
  }
}

/** Starts a data plane with three slots that have no role. The slots have peers, so the data plane replays no log at startup. */
export function openSlots(options: Partial<DataPlaneOptions> = {}): Promise<TestDataPlane> {
  const usual = { fsync: "no", cacheBytes: 64 * MIB, segmentBytes: 64 * MIB, hasPeers: () => true } as const;
  return new TestDataPlane(new TestDisk(), { ...usual, ...options }).open(3);
}

export async function leadSlots(options: Partial<DataPlaneOptions> = {}): Promise<TestDataPlane> {
  return await (await openSlots(options)).leadAll();
}
