import { mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { StoredUsers } from "../../../node/standalone/stored-users.ts";
import { toTopology } from "../../../operator/manager/core/cluster-state.ts";
import { clusterWith, withTable } from "../../support/managers/cluster-states.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

const topology = toTopology(withTable(clusterWith([""]), "default"), []);
const inner = { isConfirmed: true, current: () => topology, onChange: () => () => {} };
const usersOf = (stored: StoredUsers) => [...(stored.current()?.tables.values() ?? [])][0]?.users;

test("concurrent ACL changes are all applied and survive a restart", async () => {
  const directory = makeFolder();
  const stored = new StoredUsers(inner, directory);
  expect(stored.current()).toBe(topology);
  const epochs: number[] = [];
  stored.onChange(() => epochs.push((stored.current()?.epoch ?? 0) - topology.epoch));
  await Promise.all(["~a", "~b", "~b"].map((pattern) => stored.store.setUser("default", "job", [pattern])));
  expect(epochs).toEqual([1, 2]);
  const [before] = usersOf(stored) ?? [];
  expect(before?.rules).toContain("~a ~b");
  const restarted = new StoredUsers(inner, directory);
  expect(usersOf(restarted)).toEqual([before]);
  expect(await restarted.store.deleteUsers("default", ["job", "other"])).toBe(1);
  const again = new StoredUsers(inner, directory);
  expect(usersOf(again)).toBeUndefined();
  await again.store.setUser("default", "job", []);
  expect(usersOf(again)?.[0]?.id).not.toBe(before?.id);
});

test("an ACL change that cannot be saved has no effect, and the next change works", async () => {
  const directory = makeFolder();
  const stored = new StoredUsers(inner, directory);
  mkdirSync(join(directory, "users.json.new"));
  await expect(stored.store.setUser("default", "a", [])).rejects.toThrow("users.json cannot be written: EISDIR");
  rmdirSync(join(directory, "users.json.new"));
  await stored.store.setUser("default", "b", []);
  expect(usersOf(stored)?.map(({ name }) => name)).toEqual(["b"]);
});

test.each(["{", '{"schema":"users","version":2,"nextId":1}'])(
  "an unusable users.json causes an error instead of being overwritten: %s",
  (text) => {
    const directory = makeFolder();
    writeFileSync(join(directory, "users.json"), text);
    expect(() => new StoredUsers(inner, directory)).toThrow(/users\.json cannot be used: .*remove it/);
  },
);
