/** Tests the workloads' own consistency checks, mostly against a fake server that sends scripted replies. */

import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { ReplyError, RespClient, WrongReply } from "../../support/clients/resp-client.ts";
import { openNode } from "../../support/nodes/open-nodes.ts";
import { FIELD_COUNT } from "./bulk-workloads.ts";
import { ERRANDS, type ErrandName, MEMBER_COUNT, SWEPT_KEYS, WIDE_KEY_COUNT } from "./errands.ts";
import { transact } from "./workload.ts";
import { WORKLOADS, type WorkloadName } from "./workloads.ts";

const PLACE = { key: "k", spansSlots: false };
const QUEUED = "+QUEUED\r\n";

/** Connects to a fake server that replies to each batch of commands with the next string of `answers`. */
async function connectTo(...answers: string[]): Promise<RespClient> {
  const server = createServer((socket) => socket.on("data", () => socket.write(answers.shift() ?? "")));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const connection = await RespClient.connect((server.address() as AddressInfo).port);
  onTestFinished(() => {
    connection.close();
    server.close();
  });
  return connection;
}

test("watch fails if EXEC ran on other data than it read", async () => {
  const append = async (exec: string) =>
    WORKLOADS.watch.append(await connectTo("+OK\r\n+OK\r\n", ":4\r\n", `+OK\r\n${QUEUED}${exec}`), PLACE, 1);
  expect(await append("*1\r\n:5\r\n")).toBe(5);
  expect(await append("*-1\r\n")).toBeUndefined();
  await expect(append("*1\r\n:6\r\n")).rejects.toThrow(WrongReply);
});

test("pair fails if it sees half of a transaction", async () => {
  const halves = `+OK\r\n${QUEUED}${QUEUED}*2\r\n:1\r\n:2\r\n`;
  await expect(WORKLOADS.pair.append(await connectTo(halves), PLACE, 1)).rejects.toThrow(WrongReply);
  await expect(WORKLOADS.pair.readLast(await connectTo(halves), PLACE)).rejects.toThrow(WrongReply);
  await expect(WORKLOADS.pair.readAll(await connectTo("*1\r\n:1\r\n", "*0\r\n"), PLACE)).rejects.toThrow(WrongReply);
});

test("keys fails if SCAN misses a key, or a value is damaged", async () => {
  const missing = await connectTo(":1\r\n", "*2\r\n+0\r\n*0\r\n", "*1\r\n+k:000001\r\n");
  await expect(WORKLOADS.keys.readAll(missing, PLACE)).rejects.toThrow("SCAN found 0 keys");
  await expect(WORKLOADS.keys.readLast(await connectTo("+1000001x\r\n"), PLACE)).rejects.toThrow(WrongReply);
});

test("overwritten passes on a real node, and fails if a deleted string is back", async () => {
  const client = (await openNode()).client();
  const place = { ...PLACE, key: "b:{one-overwritten-0}" };
  for (let value = 1; value <= 250; value++) await WORKLOADS.overwritten.append(client, place, value);
  expect(await WORKLOADS.overwritten.readAll(client, place)).toHaveLength(250);
  await client.ask("SET", `${place.key}:5`, 5);
  await expect(WORKLOADS.overwritten.readAll(client, place)).rejects.toThrow("1 overwritten strings");
});

test("sessions passes on a real node, and fails if a session is lost", async () => {
  const client = (await openNode()).client();
  const place = { ...PLACE, key: "b:{one-sessions-0}" };
  for (let value = 1; value <= 62; value++) await WORKLOADS.sessions.append(client, place, value);
  expect(await WORKLOADS.sessions.readAll(client, place)).toHaveLength(62);
  await client.ask("DEL", `${place.key}:5`);
  await expect(WORKLOADS.sessions.readAll(client, place)).rejects.toThrow("1 sessions lack the value of append 61");
});

test("flush-db accepts an approximate DBSIZE that is too high, but none that is too low", async () => {
  const inspect = async (answer: string) =>
    ERRANDS["flush-db"].inspect(await connectTo(answer), { ...PLACE, sizeBytes: 0, isApproximate: true });
  expect([await inspect(":3\r\n:4\r\n"), await inspect(":3\r\n:2\r\n")]).toEqual([
    "partial",
    "3 keys, and a DBSIZE of 2",
  ]);
});

test("the JSON workloads fail on half of a transaction, on damaged text and on a reply that is not JSON", async () => {
  const read = async (name: "json" | "large-json", text: string) =>
    WORKLOADS[name].readAll(await connectTo(`+${text}\r\n`), PLACE);
  expect(await read("json", '[{"numbers":[7],"count":1}]')).toEqual([7]);
  await expect(read("json", '[{"numbers":[7],"count":0}]')).rejects.toThrow(WrongReply);
  await expect(read("json", '[{"numbers":[7')).rejects.toThrow(WrongReply);
  await expect(read("large-json", '[{"numbers":[7],"tail":"x"}]')).rejects.toThrow(WrongReply);
});

test("bloom fails if the filter lacks an item of its list, or counts another number", async () => {
  const read = async (...answers: string[]) =>
    WORKLOADS.bloom.readAll(await connectTo("*2\r\n+7\r\n+8\r\n", ...answers), PLACE);
  expect(await read(":2\r\n", "*2\r\n:1\r\n:1\r\n")).toEqual([7, 8]);
  await expect(read(":2\r\n", "*2\r\n:1\r\n:0\r\n")).rejects.toThrow("lacks 1 of its items: 8");
  await expect(read(":3\r\n")).rejects.toThrow("counts 3 items");
});

test("buffered fails if its hash does not match its list", async () => {
  const read = async (...answers: string[]) => WORKLOADS.buffered.readAll(await connectTo(...answers), PLACE);
  const nothing = ["*0\r\n", "*2\r\n+0\r\n*0\r\n"];
  expect(await read("*0\r\n", ...nothing)).toEqual([]);
  await expect(read("*1\r\n+7\r\n", ...nothing)).rejects.toThrow("has 0 fields, and 0 of the 1504");
});

test("renamed fails if the hash is under both names or none, or is not whole", async () => {
  const readLast = async (one: number, other: number) => {
    const exec = `+OK\r\n${QUEUED.repeat(3)}*3\r\n+7\r\n:${one}\r\n:${other}\r\n`;
    return WORKLOADS.renamed.readLast(await connectTo(exec), PLACE);
  };
  expect(await readLast(FIELD_COUNT, 0)).toBe(7);
  await expect(readLast(FIELD_COUNT, FIELD_COUNT)).rejects.toThrow(WrongReply);
  await expect(readLast(0, 0)).rejects.toThrow(WrongReply);
  await expect(readLast(0, FIELD_COUNT - 1)).rejects.toThrow(WrongReply);
  const readAll = async (...hashes: string[]) =>
    WORKLOADS.renamed.readAll(await connectTo("*1\r\n+7\r\n", ...hashes), PLACE);
  const absent = ":0\r\n*0\r\n";
  await expect(readAll(absent, absent, absent, absent)).rejects.toThrow("under 0 names");
  await expect(readAll(`:${FIELD_COUNT}\r\n*1\r\n+x\r\n`)).rejects.toThrow("and 0 of the");
});

test("a transaction reports an error inside EXEC", async () => {
  await expect(transact(await connectTo(`+OK\r\n${QUEUED}*1\r\n-OOM\r\n`), ["RPUSH", "k", 1])).rejects.toThrow(
    ReplyError,
  );
});

type Reply = string | number | readonly Reply[];
const resp = (reply: Reply): string => {
  if (typeof reply === "object") return `*${reply.length}\r\n${reply.map(resp).join("")}`;
  return `${typeof reply === "number" ? ":" : "+"}${reply}\r\n`;
};
const exec = (...results: Reply[]) => `+OK\r\n${QUEUED.repeat(results.length)}${resp(results)}`;
const readAll = async (name: WorkloadName, ...replies: Reply[]) =>
  WORKLOADS[name].readAll(await connectTo(...replies.map(resp)), PLACE);

test("hash and set fail if the collection differs from its list", async () => {
  const pair = ["7", "7".repeat(150)];
  expect(await readAll("hash", ["7"], pair, ["0", pair])).toEqual([7]);
  await expect(readAll("hash", ["7"], ["7", "x"])).rejects.toThrow("HGETALL differs");
  await expect(readAll("hash", ["7"], pair, ["0", []])).rejects.toThrow("HSCAN differs");
  expect(await readAll("set", ["7", "8"], ["8", "7"], ["1", ["7"]], ["0", ["8"]])).toEqual([7, 8]);
  await expect(readAll("set", ["7"], ["7", "8"])).rejects.toThrow("SMEMBERS differs");
  await expect(readAll("set", ["7"], ["7"], ["0", []])).rejects.toThrow("SSCAN differs");
  await expect(WORKLOADS.set.append(await connectTo(exec(2, 1, 1)), PLACE, 8)).rejects.toThrow("SCARD is 1");
});

test("expiring-fields fails if a field stays, vanishes or has another expiry", async () => {
  const read = (...replies: Reply[]) => readAll("expiring-fields", ["7"], ...replies);
  expect(await read(["7"], [Date.UTC(2100, 0) + 7])).toEqual([7]);
  await expect(read(["7", "brief-7"])).rejects.toThrow("does not expire");
  await expect(read([])).rejects.toThrow("HKEYS differs");
  await expect(read(["7"], [-1])).rejects.toThrow("has the expiry -1");
});

test("group fails if an entry is skipped or delivered twice", async () => {
  const entries = resp([
    ["1-0", ["n", "7"]],
    ["2-0", ["n", "8"]],
  ]);
  const read = async (pending: Reply, ackedCount: string) => {
    const state = [[["last-delivered-id", "2-0"]], pending, ackedCount].map(resp).join("");
    return WORKLOADS.group.readAll(await connectTo(entries, state, entries), PLACE);
  };
  expect(await read([["1-0", "c", 0, 1]], "1")).toEqual([7, 8]);
  await expect(read([], "1")).rejects.toThrow("of 2 delivered entries, 0 are pending and 1");
  await expect(read([["1-0", "c", 0, 2]], "1")).rejects.toThrow("delivered twice");
});

test("function loads a missing library for a write, but fails a table that has lost it", async () => {
  const missing = "-ERR Function not found\r\n";
  expect(await WORKLOADS.function.append(await connectTo(missing, "+swarm\r\n"), PLACE, 7)).toBeUndefined();
  await expect(WORKLOADS.function.readAll(await connectTo(":1\r\n", missing), PLACE)).rejects.toThrow("not found");
});

test("half-closed fails unless the command behind the pop is answered", async () => {
  const append = async (...replies: Reply[]) =>
    WORKLOADS["half-closed"].append(await connectTo(replies.map(resp).join("")), PLACE, 7);
  expect(await append(1, ["k:7", "1"], 5)).toBe(5);
  await expect(append(1, ["k:7", "1"])).rejects.toThrow("closed");
});

test("pattern-delete fails if more than max keys are deleted, and goes on after NOPERM", async () => {
  const append = async (reply: string) =>
    WORKLOADS["pattern-delete"].append(await connectTo("+OK\r\n", reply, ":5\r\n"), PLACE, 8);
  expect(await append("-NOPERM\r\n")).toBe(5);
  await expect(append(":3\r\n")).rejects.toThrow(WrongReply);
});

test("pattern-delete and pattern-sweep pass on a real node", async () => {
  const client = (await openNode()).client();
  const place = { ...PLACE, key: "b:{one-pattern-delete-0}", sizeBytes: 0 };
  for (let value = 1; value <= 12; value++)
    expect(await WORKLOADS["pattern-delete"].append(client, place, value)).toBe(value);
  expect(await client.ask("KEYS", "*")).toEqual([place.key]);
  const errand = ERRANDS["pattern-sweep"];
  await client.askAll(errand.prepare(place));
  expect(await errand.inspect(client, place)).toBe("before");
  expect(await client.ask(...errand.command(place))).toBe(SWEPT_KEYS.length);
  expect(await errand.inspect(client, place)).toBe("after");
});

test("errands recognize only the state before and after their command", async () => {
  const inspect = async (name: ErrandName, answer: string) =>
    ERRANDS[name].inspect(await connectTo(answer), { ...PLACE, sizeBytes: 0 });
  const list = ["first", "", "last"];
  const cases: [ErrandName, string, string][] = [
    ["large-value", resp("old"), "before"],
    ["large-value", resp(""), "after"],
    ["large-value", resp("x"), "nobody wrote"],
    ["large-rename", exec(list, []), "before"],
    ["large-rename", exec([], list), "after"],
    ["large-rename", exec(list, list), "lists of 3 and 3"],
    ["large-rename", exec(["first"], ["", "last"]), "lists of 1 and 2"],
    ["long-union", exec(MEMBER_COUNT, 0, MEMBER_COUNT), "after"],
    ["long-union", exec(MEMBER_COUNT, 1, MEMBER_COUNT - 1), "1 have the old score"],
    ["long-union", exec(MEMBER_COUNT, 0, 0), "0 the new one"],
    ["pattern-sweep", ":1\r\n:2\r\n", "partial"],
    ["pattern-sweep", ":0\r\n:1\r\n", "1 of the 2 keys"],
    ["wide-delete", `:${WIDE_KEY_COUNT}\r\n`, "before"],
    ["wide-delete", ":7\r\n", "7 of the"],
    ["flush-db", ":0\r\n:0\r\n", "after"],
    ["flush-db", ":3\r\n:3\r\n", "partial"],
    ["flush-db", ":0\r\n:3\r\n", "a DBSIZE of 3"],
  ];
  for (const [name, answer, state] of cases) expect(await inspect(name, answer)).toContain(state);
});
