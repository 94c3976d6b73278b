/**
 * Starts a cluster of the previous release, with a backup and a standby. Under load, the cluster is upgraded, rolled back, upgraded
 * again, and raised to the current feature level. Its processes restart one at a time.
 * The standby's cluster (`spare`) runs under `pika up`, and also receives the restores. A redis-server (`model`) gets the same
 * writes, for comparison. The tests are consecutive stages of one scenario.
 */

import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { MAX_FEATURE_LEVEL } from "../../node/meta/protocol-version.ts";
import { RespClient, type Words } from "../support/clients/resp-client.ts";
import { underLoad } from "../support/processes/cluster-load.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import type { PikaProcess } from "../support/processes/pika-process.ts";
import { ProcessCluster } from "../support/processes/process-cluster.ts";
import { type CommandResult, PIKA, run } from "../support/processes/program.ts";
import { findRedisServer } from "../support/redis/redis-releases.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { createDiskStore } from "../support/storage/disk-stores.ts";
import { readForms } from "../support/storage/stored-forms.ts";
import { HASTY_LEVEL } from "./level-rise.ts";
import { NAMES, restartsWith } from "./mixed-versions.ts";
import { hasCommit, ProgramCopy } from "./program-copy.ts";
import { levelOf, NEWEST_RELEASE } from "./releases.ts";
import { largeValues, type SizedValue, valuesAtLimits } from "./sized-values.ts";
import { type Digests, readDigests } from "./value-digests.ts";

const HELD_LEVEL = levelOf(NEWEST_RELEASE);
const TABLES = ["default", "consistent"];
const SLOTS = 4;
const PATIENCE = { timeout: 120_000, interval: 250 };
/** Matches the keys of the background load. The load verifies them itself, and the reference Redis does not have them. */
const LOAD_KEY = /^\{?w\d+:/;

type Step = () => Promise<unknown>;

let released: ProgramCopy;
let source: ProcessCluster;
let spare: LocalClusterProcess;
let model: RedisServer;
let archiver: PikaProcess | undefined;
let values: SizedValue[];
/** The contents of each table at each named backup. The map's keys are `<backup> <table>`. */
let backups: Map<string, Digests>;
let spareTables: Record<string, object>;
let spareLevel: string;

async function expectSuccess(command: Promise<CommandResult>): Promise<void> {
  const { code, stdout, stderr } = await command;
  expect(code, stdout + stderr).toBe(0);
}

async function logIn(port: number, table: string): Promise<RespClient> {
  const client = await RespClient.connect(port);
  await client.ask("AUTH", table, "any");
  return client;
}

function readSpare(table: string): Promise<Digests> {
  return logIn(spare.clientPort(0), table).then(readDigests);
}

function omit(digests: Digests, keys: RegExp): Digests {
  return Object.fromEntries(Object.entries(digests).filter(([key]) => !keys.test(key)));
}

let writeCount = 0;

/** Sends the commands to the reference Redis and to each table, and expects the same replies. Each call uses the next node. */
async function write(commands: readonly Words[]): Promise<void> {
  const expected = (await model.exchange(commands)).map(String);
  const port = source.portOf(NAMES[writeCount++ % NAMES.length] as string);
  for (const table of TABLES) {
    const client = await logIn(port, table);
    expect((await client.exchange(commands).finally(() => client.close())).map(String)).toEqual(expected);
  }
}

function create(added: readonly SizedValue[]): Promise<void> {
  values.push(...added);
  return write(added.flatMap(({ creation }) => creation));
}

/** Runs the steps under a background load, and edits all test values after each step. */
async function load(steps: readonly Step[]): Promise<void> {
  const edit = (): Promise<void> => write(values.flatMap((value) => value.nextEdit()));
  const withEdits = steps.map((step) => () => step().then(edit));
  expect(await underLoad(source, withEdits, { pauseMs: 1000, tables: TABLES, hasShadows: true })).toEqual([]);
}

async function restartArchiver(program: string): Promise<void> {
  await archiver?.stop();
  const cluster = ["--managers", source.manager.httpUrl, "--secret-file", source.secretFile];
  // Schedule base copies only yearly. After a second base copy, a restore would not replay the log of both versions.
  const own = ["--url", spare.archiveUrl, "--schedule", "@yearly", "--host", "127.0.0.1", "--http-port", "0"];
  archiver = source.start([["backup", "run"], cluster, own], { program });
}

function writeSpareManifest(): string {
  const tables = Object.fromEntries(
    Object.entries(spareTables).map(([name, spec]) => [name, { ...spec, access: "Open" }]),
  );
  return spare.writeManifest(spare.manifestOf({ nodes: { replicas: 1 }, featureLevel: spareLevel }, tables));
}

async function restartSpare(program: string): Promise<void> {
  if (spare.findRecord()) await expectSuccess(spare.down());
  spare.program = program;
  spare.start(writeSpareManifest(), [], { environment: HASTY_LEVEL });
  await spare.ready(PATIENCE.timeout);
}

/** Returns the steps that restart every process with `program`. The standby's cluster goes first, as the manual requires. */
function changeTo(program: string): Step[] {
  return [() => restartSpare(program), ...restartsWith(source, program), () => restartArchiver(program)];
}

/**
 * Creates a named backup. Then compares the tables with the reference Redis, their replicas with each other, and the
 * standby with its source.
 */
async function checkAll(backup: string, level: number): Promise<void> {
  // Write a key, because the standby of an idle table takes 30 s to report that it has caught up to a given time.
  const touch = (): Promise<unknown> => source.at("a", (redis) => redis.set("w0:touched", "1"));
  await touch();
  const nowMs = Date.now();
  expect((await source.whenReady()).featureLevel).toBe(level);
  await expectSuccess(run(spare.program, ["backup", "create", backup, "--wait", ...source.managerFlags]));
  const expected = await readDigests(await model.connect());
  expect(Object.keys(expected)).toHaveLength(values.length);
  for (const table of TABLES) {
    const found = await readDigests(await logIn(source.portOf("a"), table));
    expect(omit(found, LOAD_KEY)).toEqual(expected);
    backups.set(`${backup} ${table}`, found);
    await expectSuccess(run(spare.program, ["verify", table, ...source.managerFlags]));
  }
  const readReached = async (): Promise<number | undefined> => {
    await touch();
    return (await spare.askManagers((client) => client.table("standby"))).standby?.reachedMs;
  };
  await expect.poll(readReached, PATIENCE).toBeGreaterThan(nowMs);
  expect(await readSpare("standby")).toEqual(backups.get(`${backup} default`));
}

/** Restores a table in the standby's cluster, and checks it. */
async function checkRestore(backup: string, table: string, slots: number): Promise<void> {
  const name = `restored-${Object.keys(spareTables).length}`;
  spareTables[name] = { slots, replicas: 1, restore: { url: spare.archiveUrl, table, backup } };
  await expectSuccess(spare.apply(writeSpareManifest(), ["--wait"]));
  expect(await readSpare(name)).toEqual(backups.get(`${backup} ${table}`));
}

/** Each row has a key prefix, and the storage format that each value size must have at the end of the scenario. */
type Forms = readonly (readonly [string, Record<string, string>])[];

const TYPES = ["hash", "set", "zset", "list"];

/** Returns the expected storage formats of the values with this prefix. */
function expectedForms(prefix: string): Forms {
  const bySize = { "2046 bytes": "short", "2047 bytes": "split", "16384 bytes": "split", "16385 bytes": "tree" };
  const byCount = { "256 elements": "split", "257 elements": "tree" };
  return [
    [`${prefix} unedited string`, bySize],
    ...TYPES.map((type) => [`${prefix} unedited ${type}`, { ...bySize, ...byCount }] as const),
  ];
}

describe.runIf(hasCommit(NEWEST_RELEASE, "an upgrade with a backup and a standby"))(
  `an archived cluster of ${NEWEST_RELEASE}`,
  () => {
    beforeAll(async () => {
      [values, backups, spareTables, spareLevel, archiver] = [[], new Map(), {}, `${HELD_LEVEL}`, undefined];
      released = new ProgramCopy(NEWEST_RELEASE);
      source = new ProcessCluster();
      spare = await LocalClusterProcess.create("spare", 1);
      model = await RedisServer.start({}, findRedisServer("7.4"));
      await released.bundle();
    });
    afterAll(async () => {
      await Promise.all([source?.remove(), model?.stop()]);
      await spare?.remove();
      released?.remove();
    });
    let hasFailed = false;
    beforeEach(({ skip, onTestFailed }) => {
      skip(hasFailed, "an earlier stage has failed");
      onTestFailed(() => {
        hasFailed = true;
      });
    });

    test("is filled with values of every size, and gets a standby", async () => {
      const { program } = released;
      await source.startManager({ program });
      for (const name of NAMES) await source.startNode({ name, program });
      await source.create({ slots: SLOTS, replicas: 2 }, { featureLevel: HELD_LEVEL, backup: { tables: ["default"] } });
      await source.putTable("consistent", { slots: SLOTS, replicas: 3, consistency: "Consistent" });
      await source.whenReady();
      await create([...largeValues(), ...valuesAtLimits("released")]);
      await restartArchiver(program);
      spareTables.standby = { replicas: 1, replicaOf: { url: spare.archiveUrl, table: "default" } };
      await restartSpare(program);
      await load([() => source.whenReady()]);
      await checkAll("released", HELD_LEVEL);
    });

    test("is upgraded while its level is held", async () => {
      // Archive `consistent` only now, so that the current program writes the base copy that the old
      // release must restore later.
      const archiveAll = (): Promise<void> => source.putCluster({ featureLevel: HELD_LEVEL, backup: {} });
      await load([...changeTo(PIKA), () => create(valuesAtLimits("upgraded")).then(archiveAll)]);
      await checkAll("upgraded", HELD_LEVEL);
    });

    test("is rolled back, and copies slots between the versions on the way", async () => {
      const addReplicas = (): Promise<unknown> =>
        source.putTable("default", { slots: SLOTS, replicas: 3 }).then(() => source.whenReady());
      await load(changeTo(released.program).toReversed().toSpliced(2, 0, addReplicas));
      await checkAll("rolled-back", HELD_LEVEL);
    });

    test("is restored by the release from what today's program has archived", async () => {
      await expectSuccess(run(released.program, ["backup", "verify", "--url", spare.archiveUrl]));
      await checkRestore("rolled-back", "consistent", SLOTS);
    });

    test("is upgraded again", async () => {
      await load(changeTo(PIKA));
      await checkAll("upgraded-again", HELD_LEVEL);
    });

    test("rises to today's level after its standby", async () => {
      const raiseSpare = async (): Promise<void> => {
        spareLevel = "";
        await expectSuccess(spare.apply(writeSpareManifest()));
        await expect.poll(() => spare.ask(), PATIENCE).toMatchObject({ featureLevel: MAX_FEATURE_LEVEL });
      };
      const raiseSource = async (): Promise<void> => {
        await source.putCluster({ backup: {} });
        await expect
          .poll(() => source.ask((client) => client.status()), PATIENCE)
          .toMatchObject({ featureLevel: MAX_FEATURE_LEVEL });
      };
      // Restart at the end, so that the nodes must read the new storage formats back from disk.
      await load([raiseSpare, raiseSource, () => create(valuesAtLimits("raised")), ...restartsWith(source, PIKA)]);
      await checkAll("raised", MAX_FEATURE_LEVEL);
    });

    test("is restored from the release's base copy and the log of both versions", async () => {
      const verified = await run(PIKA, ["backup", "verify", "--url", spare.archiveUrl]);
      expect(verified).toMatchObject({ code: 3, stdout: expect.stringContaining("No damage was found") });
      await checkRestore("raised", "default", SLOTS);
      await checkRestore("raised", "default", 2 * SLOTS);
      await checkRestore("rolled-back", "default", SLOTS);
    });

    test("is replaced by its promoted standby", async () => {
      await expectSuccess(spare.pika("promote", "standby"));
      expect(await readSpare("standby")).toEqual(backups.get("raised default"));
    });

    test("has stored each value in the form that its size calls for", async () => {
      await archiver?.stop();
      await source.end("SIGTERM");
      const expected = Object.fromEntries(
        ["released", "upgraded", "raised"]
          .flatMap(expectedForms)
          .flatMap(([start, forms]) => Object.entries(forms).map(([size, form]) => [`${start} ${size}`, form])),
      );
      for (const name of NAMES) {
        const store = createDiskStore(join(source.dataOf(name), "database"));
        await store.open();
        const { forms, bufferCount } = await readForms(store).finally(() => store.close());
        expect(forms).toMatchObject(expected);
        expect(bufferCount).toBeGreaterThan(0);
      }
    });
  },
);
