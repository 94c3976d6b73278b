/** Tests `createV2Group` against a fake cgroup tree that enforces the kernel's rules for cgroup v2. */

import { basename, dirname } from "node:path";
import { expect, test } from "vitest";
import { present } from "../../../node/base/assert.ts";
import { CGROUP_MOUNT, type CgroupFiles, createV2Group } from "./cgroup-v2.ts";

const ALL = ["cpuset", "cpu", "io", "memory", "hugetlb", "pids"];
const MEMORY = { required: ["memory"] };

const failure = (code: string) => Object.assign(new Error(code), { code });

class FakeTree implements CgroupFiles {
  /** The group of each process. Pid 0 stands for a process of another PID namespace. */
  readonly groupOf = new Map([1, 7, 8].map((pid) => [pid, CGROUP_MOUNT]));
  /** Called after each read of a list of processes. */
  onListed = (): void => {};
  readonly #handedDown = new Map([[CGROUP_MOUNT, new Set<string>()]]);
  readonly #place: "machine" | "container";
  readonly #available: readonly string[];

  constructor(place: "machine" | "container", available = ALL) {
    this.#place = place;
    this.#available = available;
  }

  controllersOf(group: string): string[] {
    return [...(group === CGROUP_MOUNT ? this.#available : this.#handedDownBy(dirname(group)))];
  }

  exists(path: string): boolean {
    return this.#handedDown.has(dirname(path)) && !(basename(path) === "cgroup.type" && this.#isRoot(dirname(path)));
  }

  makeGroup(path: string): void {
    this.#handedDown.getOrInsert(path, new Set());
  }

  read(path: string): string {
    if (basename(path) === "cgroup.controllers") return `${this.controllersOf(dirname(path)).join(" ")}\n`;
    const pids = this.#processesOf(dirname(path));
    this.onListed();
    return pids.map((pid) => `${pid}\n`).join("");
  }

  write(path: string, text: string): void {
    const group = dirname(path);
    const handedDown = this.#handedDownBy(group);
    if (basename(path) === "cgroup.procs") {
      if (!this.groupOf.has(Number(text))) throw failure("ESRCH");
      if (handedDown.size > 0 && !this.#isRoot(group)) throw failure("EBUSY");
      this.groupOf.set(Number(text), group);
      return;
    }
    const names = text.split(" ").map((word) => word.slice(1));
    if (!names.every((name) => this.controllersOf(group).includes(name))) throw failure("ENOENT");
    if (this.#processesOf(group).length > 0 && !this.#isRoot(group)) throw failure("EBUSY");
    for (const name of names) handedDown.add(name);
  }

  #handedDownBy(group: string): Set<string> {
    return present(this.#handedDown.get(group), group);
  }

  #processesOf(group: string): number[] {
    return [...this.groupOf].flatMap(([pid, own]) => (own === group ? pid : []));
  }

  #isRoot(group: string): boolean {
    return group === CGROUP_MOUNT && this.#place === "machine";
  }
}

test("in a container, createV2Group moves the root's processes to a child cgroup, and enables controllers for nested groups", () => {
  const tree = new FakeTree("container");
  const limited = createV2Group("limited", MEMORY, tree);
  tree.write(`${limited}/cgroup.procs`, "8");
  const node = createV2Group("cluster/n1", { required: ["cpu", "memory"], optional: ["hugetlb", "rdma"] }, tree);
  expect(node).toBe("/sys/fs/cgroup/cluster/n1");
  expect(tree.controllersOf(node)).toEqual(["cpu", "memory", "hugetlb"]);
  expect([...tree.groupOf.values()]).toEqual(["/sys/fs/cgroup/init", "/sys/fs/cgroup/init", limited]);
});

test("outside a container, createV2Group moves no process", () => {
  const tree = new FakeTree("machine");
  expect(tree.controllersOf(createV2Group("limited", MEMORY, tree))).toEqual(["memory"]);
  expect(new Set(tree.groupOf.values())).toEqual(new Set([CGROUP_MOUNT]));
});

test("createV2Group tolerates processes that start or exit while it moves the others", () => {
  const tree = new FakeTree("container");
  tree.onListed = () => {
    if (tree.groupOf.delete(7)) tree.groupOf.set(9, CGROUP_MOUNT);
  };
  expect(tree.controllersOf(createV2Group("limited", MEMORY, tree))).toEqual(["memory"]);
  expect(tree.groupOf.get(9)).toBe("/sys/fs/cgroup/init");
});

test("createV2Group reports a missing controller before it changes anything", () => {
  const tree = new FakeTree("container", ["cpu"]);
  expect(() => createV2Group("limited", MEMORY, tree)).toThrow("lacks these cgroup controllers: memory");
  expect(new Set(tree.groupOf.values())).toEqual(new Set([CGROUP_MOUNT]));
});

test("createV2Group throws if a process cannot be moved out of the root cgroup", () => {
  const tree = new FakeTree("container");
  tree.groupOf.set(0, CGROUP_MOUNT);
  expect(() => createV2Group("limited", MEMORY, tree)).toThrow("processes remain in it");
});
