/** Full disks, compactions, flipped bits and missing files. */

import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { messageOf } from "../../../node/base/errors.ts";
import { notesOf } from "../../support/managers/notes.ts";
import { waitFor } from "../../support/wait-for.ts";
import {
  hasSpareReplica,
  INTERRUPTED,
  UNDISTURBED,
  weakest,
  whenDiskIsLost,
  whenNodeFails,
} from "../checks/promises.ts";
import { connect, logIn } from "../clients/connection-kinds.ts";
import { clientPortOf, numberOf } from "../cluster/ports.ts";
import { DATABASES } from "../plan/fields.ts";
import { allTableSettings, clusterSettings, type Setup, tableSettings } from "../plan/setup.ts";
import type { Fault, Scene } from "./fault.ts";
import { kill, memberOf } from "./process-faults.ts";

const DAMAGE_ERRORS = ["ERR the database", "MISCONF"];
/** How long to wait for a node to detect a flipped bit. Its background data check reads all files several times in this time. */
const DETECTION_MS = 20_000;
const SEGMENT_HEADER_BYTES = 80;
const RECORD_HEADER_BYTES = 8;
const COMMANDS_ENTRY = 1;

/**
 * Whether the cluster can replace a node with a damaged disk automatically. The manual promises that only with automatic
 * failover, and if every table has a second replica.
 */
function canReplaceNode(setup: Setup): boolean {
  return !clusterSettings(setup).isManual && allTableSettings(setup).every(({ replicas }) => replicas > 1);
}

function listFiles(folder: string, pattern: RegExp): string[] {
  const paths = readdirSync(folder)
    .filter((name) => pattern.test(name))
    .map((name) => join(folder, name));
  return paths.filter((path) => statSync(path).size > 0).toSorted();
}

/** Picks a file of the victim's database. Each pattern in `kinds` that matches some file is equally likely. */
function pickDatabaseFile({ cluster, victim, dice }: Scene, kinds: readonly RegExp[]): string | undefined {
  const folder = join(cluster.disk(victim).path, "database");
  const groups = kinds.map((kind) => listFiles(folder, kind)).filter((files) => files.length > 0);
  return groups.length === 0 ? undefined : dice.pick(dice.pick(groups));
}

function flipBit(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes.writeUInt8(bytes.readUInt8(offset) ^ 0x10, offset);
  writeFileSync(path, bytes, { flag: "r+" });
}

/** Returns the offset of the last byte of the segment's last entry that holds commands, or undefined if it has no such entry. */
function findLastEntryEnd(segment: Buffer): number | undefined {
  let last: number | undefined;
  for (let at = SEGMENT_HEADER_BYTES; at + RECORD_HEADER_BYTES < segment.length;) {
    const end = at + RECORD_HEADER_BYTES + segment.readUInt32BE(at);
    if (end <= segment.length && segment[at + RECORD_HEADER_BYTES] === COMMANDS_ENTRY) last = end - 1;
    at = end;
  }
  return last;
}

async function findMemberId({ cluster, victim }: Scene): Promise<string | undefined> {
  const nodes = await cluster.manager.nodes();
  return nodes.find(({ name, state }) => name === memberOf(victim) && state !== "retired")?.id;
}

/**
 * Kills or gracefully stops the victim, and makes sure that it has SST files to damage. If it has none yet, it is restarted
 * first, because a restart flushes the storage engine's log to SST files.
 */
async function endWithFiles(scene: Scene): Promise<void> {
  const { cluster, victim, dice } = scene;
  scene.hit(victim);
  scene.damage(victim);
  if (pickDatabaseFile(scene, [/\.(sst|ldb)$/]) === undefined) {
    await cluster.end([victim], "SIGTERM");
    cluster.switchOn([victim]);
    await scene.wait(2000);
    await scene.expect("restart", () => cluster.listUnrest());
  }
  await cluster.end([victim], dice.pick(["SIGKILL", "SIGTERM"]));
}

function removeFile(scene: Scene): void {
  const path = pickDatabaseFile(scene, [/\.(sst|ldb)$/, /\.blob$/, /^MANIFEST/, /^CURRENT$/, /^OPTIONS/]);
  if (path === undefined) return;
  // RocksDB reads only the newest OPTIONS file, so remove all of them.
  const paths = basename(path).startsWith("OPTIONS") ? listFiles(join(path, ".."), /^OPTIONS/) : [path];
  scene.note(`${scene.victim} loses ${paths.map((one) => basename(one)).join(", ")}`);
  for (const one of paths) rmSync(one);
}

/** Sends KEYS to the victim for each table, and returns the unexpected errors. The error for damaged data is acceptable. */
async function listKeysProblems({ cluster, victim }: Scene): Promise<string[]> {
  // The damage may have hit a record that the node needs at startup. The node may then stay down, but the status must say why.
  const [status, nodes] = await Promise.all([cluster.manager.status(), cluster.manager.nodes()]);
  const isDown = !nodes.some(({ name, isAlive }) => name === memberOf(victim) && isAlive);
  if (isDown && notesOf(status).some((note) => note.includes(`${memberOf(victim)} has damaged data`))) return [];
  const problems: string[] = [];
  for (const table of allTableSettings(cluster.setup)) {
    for (const database of table.isRedirecting ? [0] : new Set(DATABASES)) {
      const connection = await logIn(clientPortOf(numberOf(victim)), { table, database, kinds: [] });
      const error = await connection.ask("KEYS", "*").then(() => "", messageOf);
      connection.close();
      if (error !== "" && !error.startsWith("ERR the database")) problems.push(`${table.name}: ${error}`);
    }
  }
  return problems;
}

/** Sends COMPACT to every node, as the administrator. */
async function compactAll({ cluster }: Scene): Promise<void> {
  for (const node of cluster.nodes) {
    const connection = await connect(clientPortOf(numberOf(node)), clusterSettings(cluster.setup));
    const login = ["AUTH", "admin", clusterSettings(cluster.setup).adminPassword ?? ""];
    await connection.askAll([login, ["COMPACT"]]).finally(() => connection.close());
  }
}

/** Waits for the cluster to heal. If only a retired node had a slot's last writes, runs the command that the status recommends. */
async function acceptLostCopies({ cluster, expect, note }: Scene): Promise<void> {
  await expect("healing", async () => {
    const { findings = [] } = await cluster.manager.status();
    for (const { remedy } of findings.filter(({ text }) => text.includes("(retired)"))) {
      const command = /^to go on without .*`pika (failover .* --accept-data-loss)`/.exec(remedy ?? "")?.[1];
      if (command) note(`pika ${command} exits with ${(await cluster.pika(...command.split(" "))).code}`);
    }
    return await cluster.listUnrest();
  });
}

const hasAdministrator = (setup: Setup): boolean => clusterSettings(setup).adminPassword !== undefined;

export const DISK_FAULTS = {
  compact: { isPossible: hasAdministrator, promise: () => UNDISTURBED, begin: compactAll },
  "compact-and-kill": {
    isPossible: hasAdministrator,
    promise: whenNodeFails,
    begin: (scene) => compactAll(scene).then(() => kill(scene, scene.victim)),
  },
  "full-disk": {
    overlapsEdits: true,
    errors: ["OOM", "MISCONF"],
    promise: ({ cluster, table, isOnVictim }) =>
      isOnVictim ? { ...INTERRUPTED, mustServe: hasSpareReplica(table) && !cluster.isManual } : UNDISTURBED,
    begin({ cluster, victim, dice, note }) {
      const leftBytes = dice.pick([0, 4 * 1024 * 1024]);
      note(`${victim} has ${leftBytes} bytes left`);
      cluster.disk(victim).fillTo(leftBytes);
    },
  },
  /**
   * Some binlog writes fail with ENOSPC although the disk reports free space, as on a thinly provisioned volume. This hits three
   * nodes, one after the other. The fault avoids EIO, which would leave a node unfit to lead for a minute.
   */
  "failing-disk": {
    // A new leader that cannot log the first entry of its term cannot prove that a write is absent.
    hidesOutcomes: "all",
    errors: ["OOM", "MISCONF"],
    promise: () => INTERRUPTED,
    async begin({ cluster, victim, others, dice, note, wait }) {
      for (const node of [victim, ...others.slice(0, 2)]) {
        const failingWritePeriod = dice.pick([2, 3, 5]);
        note(`one in ${failingWritePeriod} log writes of ${node} fails`);
        cluster.machine(node).set({ failingWritePeriod });
        await wait(1500);
        cluster.machine(node).set({ failingWritePeriod: 0 });
      }
    },
  },
  /** Fills one node's disk and then kills another node. The full disk must not prevent the failover. */
  "full-disk-and-kill": {
    // The node with the full disk may become the leader, as in `failing-disk`.
    hidesOutcomes: "all",
    errors: ["OOM", "MISCONF"],
    promise(situation) {
      const { isConsistent, replicas, minInSyncReplicas } = situation.table;
      const failed = whenNodeFails({ ...situation, isOnVictim: true });
      return { ...failed, mustServe: failed.mustServe && !isConsistent && replicas - 2 > minInSyncReplicas };
    },
    async begin(scene) {
      const [full = ""] = scene.others;
      scene.note(`the disk of ${full} is full`);
      scene.cluster.disk(full).fillTo(0);
      await scene.wait(2000 + scene.step.delayMs);
      await kill(scene, scene.victim);
    },
  },
  "empty-disk": {
    isPossible: canReplaceNode,
    promise: whenDiskIsLost,
    begin: (scene) => kill(scene, scene.victim).then(() => scene.cluster.wipeDisk(scene.victim)),
  },
  "missing-file": {
    isPossible: canReplaceNode,
    errors: DAMAGE_ERRORS,
    promise: whenDiskIsLost,
    begin: (scene) => endWithFiles(scene).then(() => removeFile(scene)),
  },
  "flipped-bit": {
    isPossible: canReplaceNode,
    errors: DAMAGE_ERRORS,
    promise: whenDiskIsLost,
    async begin(scene) {
      const { cluster, victim, dice } = scene;
      const id = await findMemberId(scene);
      await endWithFiles(scene);
      const path = pickDatabaseFile(scene, [/\.(sst|ldb)$/, /\.blob$/]);
      if (path === undefined) return;
      const offset = dice.nextBelow(statSync(path).size);
      scene.note(`a bit flips in ${basename(path)} of ${victim}, at ${offset} of ${statSync(path).size}`);
      flipBit(path, offset);
      cluster.switchOn([victim]);
      // Wait for the node to be replaced. The node never reads some bytes of a file, so it may not notice the flip. In that case
      // undo the flip, so that it cannot affect a later step.
      await waitFor(async () => (await findMemberId(scene)) !== id, { timeoutMs: DETECTION_MS }).catch(() => {
        scene.note("the node has not been replaced");
        if (existsSync(path)) flipBit(path, offset);
      });
    },
  },
  /** Flips a bit in an SST file of a node that holds a table's only replica. KEYS must still finish, possibly with an error. */
  "flipped-only-copy": {
    isPossible: (setup, table) => tableSettings(setup, table).replicas === 1,
    errors: DAMAGE_ERRORS,
    promise: (situation) => weakest(whenNodeFails(situation), situation.isOnVictim ? INTERRUPTED : UNDISTURBED),
    async begin(scene) {
      const { cluster, victim, dice } = scene;
      await endWithFiles(scene);
      const path = listFiles(join(cluster.disk(victim).path, "database"), /\.(sst|ldb)$/).at(0) ?? "";
      // Flip a bit in the first half, among the data blocks. Damage to the index at the file's end could prevent startup.
      const offset = dice.nextBelow(statSync(path).size / 2);
      scene.note(`a bit flips in ${basename(path)} of ${victim}, at ${offset} of ${statSync(path).size}`);
      flipBit(path, offset);
      cluster.switchOn([victim]);
      await scene.expect("answer to KEYS", () => listKeysProblems(scene));
      await scene.wait(scene.step.lengthMs);
      // The manual offers no repair for a table without a second replica, so the test restores the bit itself.
      await cluster.end([victim], "SIGTERM");
      if (existsSync(path)) flipBit(path, offset);
    },
  },
  /**
   * One node is killed, and two more are killed 3 s later. A bit then flips in the last binlog entry of one of those two. The
   * damaged node restarts together with the first node, which lacks the latest writes.
   */
  "flipped-log": {
    isPossible: (setup) => canReplaceNode(setup) && allTableSettings(setup).some(({ isConsistent }) => isConsistent),
    errors: DAMAGE_ERRORS,
    promise: ({ table }) => ({ ...INTERRUPTED, loss: table.isConsistent ? "none" : "recent" }),
    async begin(scene) {
      const { cluster, victim, others } = scene;
      const [absent = "", damaged = ""] = others;
      await kill(scene, absent);
      await scene.wait(3000);
      await kill(scene, victim, damaged);
      scene.damage(damaged);
      const path = listFiles(join(cluster.disk(damaged).path, "binlog"), /\.log$/).at(-1) ?? "";
      const offset = findLastEntryEnd(readFileSync(path));
      if (offset !== undefined) flipBit(path, offset);
      scene.note(`${absent} was down; a bit flips at ${offset} of ${statSync(path).size} in the log of ${damaged}`);
      cluster.switchOn([absent, damaged]);
      await scene.wait(6000);
    },
    // The damaged log may have been the last copy of a synchronous slot's writes.
    end: acceptLostCopies,
  },
  /** Stops the cluster with `pika down`, deletes a database file of one node, and starts the cluster again with `pika up`. */
  "stop-all-damaged": {
    hidesOutcomes: "all",
    isPossible: canReplaceNode,
    errors: DAMAGE_ERRORS,
    promise: () => INTERRUPTED,
    async begin(scene) {
      await scene.cluster.down();
      scene.damage(scene.victim);
      removeFile(scene);
      scene.cluster.up();
    },
  },
} as const satisfies Record<string, Fault>;
