/** Full disks, compactions, flipped bits and missing files. */

import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { messageOf } from "../../../node/base/errors.ts";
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
/** The background check reads everything several times within this time. */
const DETECTION_MS = 20_000;
const SEGMENT_HEADER_BYTES = 80;
const RECORD_HEADER_BYTES = 8;
const COMMANDS_ENTRY = 1;

/** The manual promises a repair without a person only if other nodes can take over all data. */
function canReplaceNode(setup: Setup): boolean {
  return !clusterSettings(setup).isManual && allTableSettings(setup).every(({ replicas }) => replicas > 1);
}

function listFiles(folder: string, pattern: RegExp): string[] {
  const paths = readdirSync(folder)
    .filter((name) => pattern.test(name))
    .map((name) => join(folder, name));
  return paths.filter((path) => statSync(path).size > 0).toSorted();
}

/** One file of the victim's database. Each of the kinds that exist is equally likely. */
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

/** The offset of the last byte of the last entry with commands in a binlog segment; undefined if it has none. */
function findLastEntryEnd(segment: Buffer): number | undefined {
  let last: number | undefined;
  for (let at = SEGMENT_HEADER_BYTES; at + RECORD_HEADER_BYTES < segment.length; ) {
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

/** Ends the victim, by a kill or in order. A restart comes first, because it writes the engine's log to SST files. */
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
  // Only the newest OPTIONS file is read, so all of them go.
  const paths = basename(path).startsWith("OPTIONS") ? listFiles(join(path, ".."), /^OPTIONS/) : [path];
  scene.note(`${scene.victim} loses ${paths.map((one) => basename(one)).join(", ")}`);
  for (const one of paths) rmSync(one);
}

/** Asks the victim for all keys of each table. The error for damaged data is an answer too. */
async function listKeysProblems({ cluster, victim }: Scene): Promise<string[]> {
  // The damage can also be in a record without which the node cannot start. The status must then say so.
  const [{ notes }, nodes] = await Promise.all([cluster.manager.status(), cluster.manager.nodes()]);
  const isDown = !nodes.some(({ name, isAlive }) => name === memberOf(victim) && isAlive);
  if (isDown && notes.some((note) => note.includes(`${memberOf(victim)} has damaged data`))) return [];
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

/** Sends COMPACT to every node, as the administrator. Releases before 0.4.0 lack the command. */
async function compactAll({ cluster }: Scene): Promise<void> {
  if (cluster.version.localeCompare("0.4.0", "en", { numeric: true }) < 0) return;
  for (const node of cluster.nodes) {
    const connection = await connect(clientPortOf(numberOf(node)), clusterSettings(cluster.setup));
    const login = ["AUTH", "admin", clusterSettings(cluster.setup).adminPassword ?? ""];
    await connection.askAll([login, ["COMPACT"]]).finally(() => connection.close());
  }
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
   * Some writes to the binlog fail although the disk reports free space, as on a thinly provisioned volume. This happens on one
   * node after the other. The error is not EIO, after which a node would stay unfit for a minute.
   */
  "failing-disk": {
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
  /** A node with a full disk must not keep the others from replacing a dead one. */
  "full-disk-and-kill": {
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
      // Some bytes are never read. Such a flip is undone, so that no later step meets it.
      await waitFor(async () => (await findMemberId(scene)) !== id, { timeoutMs: DETECTION_MS }).catch(() => {
        scene.note("the node has not been replaced");
        if (existsSync(path)) flipBit(path, offset);
      });
    },
  },
  /** A bit flips in a node that cannot be replaced. Every walk over the keys must end, if only with the error. */
  "flipped-only-copy": {
    isPossible: (setup, table) => tableSettings(setup, table).replicas === 1,
    errors: DAMAGE_ERRORS,
    promise: (situation) => weakest(whenNodeFails(situation), situation.isOnVictim ? INTERRUPTED : UNDISTURBED),
    async begin(scene) {
      const { cluster, victim, dice } = scene;
      await endWithFiles(scene);
      const path = listFiles(join(cluster.disk(victim).path, "database"), /\.(sst|ldb)$/).at(0) ?? "";
      // The data blocks come first. A node may not start without the file's index.
      const offset = dice.nextBelow(statSync(path).size / 2);
      scene.note(`a bit flips in ${basename(path)} of ${victim}, at ${offset} of ${statSync(path).size}`);
      flipBit(path, offset);
      cluster.switchOn([victim]);
      await scene.expect("answer to KEYS", () => listKeysProblems(scene));
      await scene.wait(scene.step.lengthMs);
      // The manual has no repair for this, so the disk is repaired.
      await cluster.end([victim], "SIGTERM");
      if (existsSync(path)) flipBit(path, offset);
    },
  },
  /** One node is down, two others crash, a bit flips in the last write of one of them, and that one starts with the first. */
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
  },
  /** `pika down`, a file of one node disappears, and `pika up`. */
  "stop-all-damaged": {
    isPossible: (setup) => canReplaceNode(setup) && !clusterSettings(setup).isLevelHeld,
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
