import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Dice } from "../plan/dice.ts";
import { Machine, readDurableSizes } from "./machine.ts";
import { MACHINES_VARIABLE } from "./machine-state.ts";

test("a truncation lowers the durable size, and never raises it", () => {
  expect([...readDurableSizes("1 10\n1 30\n1 20\n2 10\ncut 2 4\n3 5\ncut 3 9\n")]).toEqual([
    [1, 30],
    [2, 4],
    [3, 5],
  ]);
});

test("a process gets its machine's clock and boot id, and a power cut drops what it has not synced", () => {
  const directory = mkdtempSync(join(tmpdir(), "pika-machine-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [binlog, machine] = [join(directory, "binlog"), new Machine(directory, "node-0")];
  mkdirSync(binlog);
  const script = `import { fdatasyncSync, openSync, readFileSync, writeSync } from "node:fs";
    const fd = openSync("${binlog}/1.log", "a");
    writeSync(fd, "synced"), fdatasyncSync(fd), writeSync(fd, " and not");
    const filled = openSync("${binlog}/2.log", "w+");
    writeSync(filled, Buffer.alloc(30)), writeSync(filled, Buffer.from("synced"), 0, 6, 0), fdatasyncSync(filled);
    writeSync(filled, Buffer.from("lost"), 0, 4, 6);
    process.stdout.write(Date.now() + " " + readFileSync("/proc/sys/kernel/random/boot_id", "utf8"));`;
  // Disable `process.setgid`, which the preload script calls, because it needs root.
  const flags = [
    "--import",
    "data:text/javascript,process.setgid=undefined",
    "--import",
    join(import.meta.dirname, "machine-preload.ts"),
  ];
  const runNode = () =>
    execFileSync(process.execPath, [...flags, "--input-type=module", "-", "node", "--data-dir", "node-0"], {
      input: script,
      encoding: "utf8",
      env: { [MACHINES_VARIABLE]: directory },
    }).split(" ");
  const [time, boot] = runNode();
  const always = Object.assign(new Dice(1), { chance: () => true });
  expect(machine.losePower(binlog, always)).toBe(" and not".length + "lost".length);
  expect(readFileSync(join(binlog, "2.log"), "utf8")).toBe("synced".padEnd(30, "\0"));
  expect(readFileSync(join(binlog, "1.log"), "utf8")).toBe("synced");
  machine.set({ clockOffsetMs: 1e12 });
  const [laterTime, laterBoot] = runNode();
  expect(Number(laterTime) - Number(time)).toBeGreaterThan(1e12);
  expect(laterBoot).not.toBe(boot);
});
