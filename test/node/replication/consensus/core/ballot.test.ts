import { expect, it } from "vitest";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import { findBestLogs, isWon, needsSnapshot } from "../../../../../node/replication/consensus/core/ballot.ts";
import type { Electorate } from "../../../../../node/replication/consensus/core/electorate.ts";
import type { VoterLog } from "../../../../../node/wire/replication/consensus.ts";

const log = (term: number, index: number, firstIndex = 1) => ({
  replica: 1,
  firstIndex,
  commitIndex: 0,
  last: { term, index, crc: 0 },
});
const votes = (byNode: Record<string, VoterLog[]>) => new Map(Object.entries(byNode)) as Map<NodeId, VoterLog[]>;
const ON = { majority: 2, mark: "on", leader: "c", term: 1001, minInSync: 0, setMembers: [] } as unknown as Electorate;
const JOINING: Electorate = { ...ON, mark: "joining" };

it("an election is won with a majority of the votes", () => {
  expect(isWon(ON, votes({ a: [log(1, 1)] }))).toBe(false);
  expect(isWon(ON, votes({ a: [log(1, 1)], b: [log(1, 1)] }))).toBe(true);
});

it("a table that is becoming consistent needs its former leader's vote until every slot has an entry from an elected leader", () => {
  expect(isWon(JOINING, votes({ a: [log(1, 1)], b: [log(1, 1)] }))).toBe(false);
  expect(isWon(JOINING, votes({ a: [log(1, 1)], c: [log(1, 1)] }))).toBe(true);
  expect(isWon(JOINING, votes({ a: [log(1, 1), log(1, 1)], b: [log(1002, 2), log(1, 1)] }))).toBe(false);
  expect(isWon(JOINING, votes({ a: [log(1, 1), log(1002, 2)], b: [log(1002, 2), log(1, 1)] }))).toBe(true);
});

it("while a table becomes consistent, at most minInSyncReplicas votes may be missing, and a suspect candidate counts as missing", () => {
  const voters = [..."abcde"].map((node) => ({ node: node as NodeId, replicas: [] }));
  const electorate = { ...JOINING, voters, majority: 3, minInSync: 1 };
  const of = (nodes: string) => votes(Object.fromEntries([...nodes].map((node) => [node, [log(1, 1)]])));
  expect(["cab", "cabd"].map((nodes) => isWon(electorate, of(nodes)))).toEqual([false, true]);
  expect(["cabd", "cabde"].map((nodes) => isWon(electorate, of(nodes), true))).toEqual([false, true]);
});

it("while a synchronous table becomes consistent, all set members must vote if its leader is gone or suspect", () => {
  const voters = [..."abcde"].map((node) => ({ node: node as NodeId, replicas: [] }));
  const electorate = { ...JOINING, voters, majority: 3, setMembers: [..."cde"] as NodeId[] };
  const of = (nodes: string) => votes(Object.fromEntries([...nodes].map((node) => [node, [log(1, 1)]])));
  const wins = (one: Electorate, isSuspect: boolean, ...all: string[]) =>
    all.map((nodes) => isWon(one, of(nodes), isSuspect));
  expect(wins(electorate, false, "cab", "abc", "abd")).toEqual([true, true, false]);
  expect(wins(electorate, true, "cab", "cabd", "cde", "abc")).toEqual([false, false, true, true]);
  const leaderless = { ...electorate, leader: undefined, setMembers: [..."de"] as NodeId[] };
  expect(wins(leaderless, false, "abd", "ade")).toEqual([false, true]);
});

it("findBestLogs prefers the higher term, then the longer log, then the candidate's own log", () => {
  const best = findBestLogs(votes({ a: [log(2, 9), log(2, 4), log(2, 4)], b: [log(3, 5), log(2, 5), log(2, 4)] }));
  expect(best.map(({ node }) => node)).toEqual(["b", "b", "a"]);
});

it("a candidate needs a snapshot if a better log no longer reaches back to the end of its own log", () => {
  expect(needsSnapshot(votes({ a: [log(2, 4)], b: [log(2, 9, 5)] }), "a" as NodeId)).toBe(false);
  expect(needsSnapshot(votes({ a: [log(2, 4)], b: [log(2, 9, 6)] }), "a" as NodeId)).toBe(true);
});
