import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { DataDirectory, setAsideRetired } from "../../../node/engine/data-directory.ts";
import type { ClusterId, NodeId } from "../../../node/meta/ids.ts";
import { canRun } from "../../support/not-run.ts";
import { editIdentity, readIdentityFile } from "../../support/storage/level-directory.ts";
import { waitFor } from "../../support/wait-for.ts";

const root = mkdtempSync(join(tmpdir(), "data-"));
let count = 0;
afterAll(() => rmSync(root, { recursive: true, force: true }));

const cluster = "c".repeat(32) as ClusterId;
const fresh = () => join(root, String(count++), "node");
const coded = (code: string) => expect.objectContaining({ code });

test("the first start creates the node's identity, and later starts reuse it", () => {
  const path = fresh();
  const first = DataDirectory.open({ path, cluster });
  expect(first.identity.node).toMatch(/^[0-9a-f]{32}$/);
  first.release();
  first.release();
  const second = DataDirectory.open({ path, cluster: undefined, node: first.identity.node });
  expect(second.identity).toEqual(first.identity);
  expect(JSON.parse(readFileSync(join(path, "identity.json"), "utf8"))).toMatchObject({
    formatVersion: 3,
    engine: "RocksDB",
  });
});

test("the format version is raised to 3, or to 4 for approximate slots, and is never lowered", () => {
  const path = fresh();
  DataDirectory.open({ path, cluster }).release();
  editIdentity(path, { formatVersion: 2 });
  mkdirSync(join(path, "database"));
  writeFileSync(join(path, "database/CURRENT"), "");
  const versions = [false, true, false].map((allowsApproximateSlots) => {
    const directory = DataDirectory.open({ path, cluster });
    directory.raiseFormat({ allowsApproximateSlots });
    directory.release();
    return readIdentityFile(path).formatVersion;
  });
  expect(versions).toEqual([3, 4, 4]);
});

const lacksLimits = spawnSync("prlimit", ["--version"]).status === 0 ? "" : "prlimit of util-linux is not installed";

test.runIf(canRun("a write that the system cuts short", lacksLimits))(
  "a partial write of identity.json does not replace the existing file",
  () => {
    const path = fresh();
    const first = DataDirectory.open({ path, cluster });
    first.release();
    const source = import.meta.resolve("../../../node/engine/data-directory.ts");
    const program = `const { DataDirectory } = await import("${source}"); DataDirectory.open({ path: process.argv[1] }).noteData();`;
    // The file size limit allows the lock file, but only half of identity.json.
    const { stderr } = spawnSync("prlimit", ["--fsize=64", process.execPath, "-e", program, path], {
      encoding: "utf8",
    });
    expect(DataDirectory.open({ path, cluster }).identity).toEqual(first.identity);
    expect(stderr).toContain("EFBIG");
  },
);

test("a directory of another cluster or node is refused, and left unlocked", () => {
  const path = fresh();
  DataDirectory.open({ path, cluster }).release();
  const other = "d".repeat(32);
  expect(() => DataDirectory.open({ path, cluster: other as ClusterId })).toThrow(coded("DataOfAnotherCluster"));
  expect(() => DataDirectory.open({ path, cluster, node: other as NodeId })).toThrow(coded("DataOfAnotherNode"));
  DataDirectory.open({ path, cluster }).release();
});

test("a directory with a log but no database is refused", () => {
  const path = fresh();
  const { identity } = DataDirectory.open({ path, cluster });
  rmSync(join(path, "lock"));
  mkdirSync(join(path, "database"));
  mkdirSync(join(path, "binlog"));
  DataDirectory.open({ path, cluster }).release();
  writeFileSync(join(path, "binlog", "00000000000000000001.log"), "");
  expect(() => DataDirectory.open({ path, cluster })).toThrow(/holds a log but no database .*restore database, or/);
  writeFileSync(join(path, "database", "CURRENT"), "");
  DataDirectory.open({ path, cluster }).release();
  rmSync(join(path, "database"), { recursive: true });
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("DataDirectoryDamaged"));
  // An empty quarantine directory does not explain the missing database, because nothing was moved into it.
  mkdirSync(join(path, `retired-${identity.node}`));
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("DataDirectoryDamaged"));
});

test("a node that had data and lost database and log is refused", () => {
  const path = fresh();
  const first = DataDirectory.open({ path, cluster });
  mkdirSync(join(path, "database"));
  writeFileSync(join(path, "database", "CURRENT"), "");
  first.noteData();
  first.release();
  const second = DataDirectory.open({ path, cluster });
  expect(second.identity).toEqual({ ...first.identity, hasData: true });
  second.release();
  rmSync(join(path, "database"), { recursive: true });
  expect(() => DataDirectory.open({ path, cluster })).toThrow(
    /has data, but neither database nor log .*empty directory/,
  );
});

test("a directory is refused if identity.json is too new, corrupt, or missing although data exists", () => {
  const path = fresh();
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, "identity.json"), JSON.stringify({ formatVersion: 5 }));
  expect(() => DataDirectory.open({ path, cluster })).toThrow(/format version 5, this program knows 4/);
  writeFileSync(join(path, "identity.json"), "{");
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("DataDirectoryDamaged"));
  rmSync(join(path, "identity.json"));
  mkdirSync(join(path, "binlog"));
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("DataWithoutIdentity"));
});

test("a new node discards the topology that its predecessor wrote into an emptied directory", () => {
  const path = fresh();
  mkdirSync(path, { recursive: true });
  writeFileSync(join(path, "topology.json"), "{}");
  DataDirectory.open({ path, cluster }).release();
  expect(readdirSync(path)).toEqual(["identity.json"]);
});

test("a node keeps its id from the first start, and can join only one cluster", () => {
  const path = fresh();
  const first = DataDirectory.open({ path, cluster: undefined });
  expect(first.identity.cluster).toBeUndefined();
  first.release();
  const second = DataDirectory.open({ path, cluster: undefined });
  expect(second.identity).toEqual(first.identity);
  second.join(cluster);
  second.join(cluster);
  expect(() => second.join("d".repeat(32) as ClusterId)).toThrow(coded("DataOfAnotherCluster"));
  second.release();
  expect(DataDirectory.open({ path, cluster: undefined }).identity.cluster).toBe(cluster);
});

test("a data path that is a regular file is refused", () => {
  const path = fresh();
  mkdirSync(join(path, ".."), { recursive: true });
  writeFileSync(path, "a file");
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("NoDirectory"));
});

test("the directory's lock blocks a second open, unless its owner is dead", () => {
  const path = fresh();
  const held = DataDirectory.open({ path, cluster });
  expect(() => DataDirectory.open({ path, cluster })).toThrow(new RegExp(`in use by process ${process.pid}`));
  held.release();
  for (const left of [`${process.pid} 1\n`, "4194304 17\n", "", "nonsense\n"]) {
    writeFileSync(join(path, "lock"), left);
    DataDirectory.open({ path, cluster }).release();
  }
  chmodSync(path, 0o700);
});

test("the lock of a zombie process can be taken over", async () => {
  const path = fresh();
  DataDirectory.open({ path, cluster }).release();
  // The shell execs `sleep`, which never reaps the shell's child. So that child stays a zombie after it is killed.
  const parent = spawn("sh", ["-c", "sleep 60 & echo $!; exec sleep 60"], { stdio: ["ignore", "pipe", "ignore"] });
  try {
    const [line] = (await once(parent.stdout, "data")) as [Buffer];
    const zombie = Number(line.toString());
    // Wait for the exec, because the shell itself would reap the child.
    await waitFor(() => readFileSync(`/proc/${parent.pid}/comm`, "latin1") === "sleep\n", { what: "the exec" });
    process.kill(zombie, "SIGKILL");
    const fields = () => {
      const stat = readFileSync(`/proc/${zombie}/stat`, "latin1");
      return stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    };
    await waitFor(() => fields()[0] === "Z", { what: "a zombie" });
    writeFileSync(join(path, "lock"), `${zombie} ${fields()[19]}\n`);
    DataDirectory.open({ path, cluster }).release();
  } finally {
    parent.kill("SIGKILL");
  }
});

test("the lock file is created with its full content, and no temporary file remains", () => {
  const path = fresh();
  const held = DataDirectory.open({ path, cluster });
  expect(readFileSync(join(path, "lock"), "utf8")).toMatch(new RegExp(`^${process.pid} \\d*\\n$`));
  expect(() => DataDirectory.open({ path, cluster })).toThrow(coded("DataDirectoryInUse"));
  expect(readdirSync(path).toSorted()).toEqual(["identity.json", "lock"]);
  held.release();
  // Simulate the temporary file of an earlier process with this pid, which died while it was creating the lock.
  writeFileSync(join(path, `lock.${process.pid}`), "left");
  DataDirectory.open({ path, cluster }).release();
  expect(readdirSync(path)).toEqual(["identity.json"]);
});

test("the lock of a dead process is taken over by one process at a time", () => {
  const path = fresh();
  DataDirectory.open({ path, cluster }).release();
  const dead = "4194304 17\n";
  const claim = join(path, "lock.of-4194304-17");
  writeFileSync(join(path, "lock"), dead);
  // A live process has claimed the takeover, but has not replaced the lock yet.
  writeFileSync(claim, `${process.ppid} ${startTimeOf(process.ppid)}\n`);
  expect(() => DataDirectory.open({ path, cluster })).toThrow("in use by a process that is taking it over");
  expect(readFileSync(join(path, "lock"), "utf8")).toBe(dead);
  // The process that claimed the takeover has died too.
  writeFileSync(claim, "4194303 5\n");
  DataDirectory.open({ path, cluster }).release();
  expect(readdirSync(path)).toEqual(["identity.json"]);
});

function startTimeOf(pid: number): string | undefined {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  return stat.slice(stat.lastIndexOf(")") + 2).split(" ")[19];
}

test("quarantine moves a retired node's data to a subdirectory, and the next start gets a new node id", () => {
  const path = fresh();
  const old = DataDirectory.open({ path, cluster });
  mkdirSync(old.binlogPath);
  writeFileSync(join(old.binlogPath, "x.log"), "kept");
  expect(() => setAsideRetired(path)).toThrow(coded("DataDirectoryInUse"));
  old.release();
  const aside = setAsideRetired(path) as string;
  expect(readFileSync(join(aside, "binlog", "x.log"), "utf8")).toBe("kept");
  expect(readdirSync(path)).toContain(`retired-${old.identity.node}`);
  expect(setAsideRetired(path)).toBeUndefined();
  const next = DataDirectory.open({ path, cluster });
  expect(next.identity.node).not.toBe(old.identity.node);
  expect(existsSync(next.binlogPath)).toBe(false);
});

const PARTS = ["database", "binlog", "lost-writes", "topology.json", "identity.json"];

/** Creates a data directory as it is just before its quarantine. Returns its path and node id. */
function leftBehind(): { readonly path: string; readonly node: NodeId } {
  const path = fresh();
  const old = DataDirectory.open({ path, cluster });
  for (const name of ["database", "binlog", "lost-writes"]) mkdirSync(join(path, name));
  writeFileSync(join(path, "database", "CURRENT"), "old");
  writeFileSync(join(path, "topology.json"), "{}");
  old.noteData();
  old.release();
  return { path, node: old.identity.node };
}

test.each([0, 1, 2, 3, 4, 5])(
  "the next start completes a quarantine that a kill interrupted: %i items already moved",
  (moved) => {
    const { path, node } = leftBehind();
    const target = join(path, `retired-${node}`);
    mkdirSync(target);
    writeFileSync(join(target, "set-aside"), "mark");
    for (const name of PARTS.slice(0, moved)) renameSync(join(path, name), join(target, name));
    const next = DataDirectory.open({ path, cluster });
    expect(next.identity.node).not.toBe(node);
    expect(next.isSetAside).toBe(false);
    expect(readdirSync(path).sort()).toEqual(["identity.json", "lock", `retired-${node}`]);
    expect(readdirSync(target).sort()).toEqual([...PARTS, "set-aside"].sort());
    expect(readFileSync(join(target, "database", "CURRENT"), "utf8")).toBe("old");
    next.release();
    const aside = DataDirectory.open({ path: target, cluster: undefined });
    expect([aside.isSetAside, aside.identity.node]).toEqual([true, node]);
  },
);

test("a second quarantine keeps the directory of the first", () => {
  const { path, node } = leftBehind();
  setAsideRetired(path);
  const second = DataDirectory.open({ path, cluster });
  second.release();
  setAsideRetired(path);
  DataDirectory.open({ path, cluster }).release();
  expect(readdirSync(path).sort()).toEqual(
    ["identity.json", `retired-${node}`, `retired-${second.identity.node}`].sort(),
  );
});
