import { describe, expect, test } from "vitest";
import { type MemberObservation, nextMemberStep } from "../../../../../operator/manager/member/core/replacement.ts";

const joiner = { name: "m-1", peerUrl: "http://m-1:2380", volumeId: "new" };

type Members = MemberObservation["members"];

/** `+` healthy, `-` not, `*` added and not started; member i has the id `i`. */
function membersOf(states: string, ids: readonly string[] = []): Members {
  return [...states].map((state, i) => ({
    id: ids[i] ?? `${i}`,
    name: state === "*" ? "" : `m-${i}`,
    peerUrls: [`http://m-${i}:2380`],
    clientUrls: state === "*" ? [] : [`http://m-${i}:2379`],
    isHealthy: state === "+",
  }));
}

const without = (members: Members, index: number) => members.filter((_, i) => i !== index);
const recorded = (removedId: string, addedId = "") => ({ volumeId: "new", removedId, addedId });

describe("an etcd member that reports an empty volume", () => {
  test.each<[string, Members, MemberObservation["record"], object]>([
    ["is noted first", membersOf("+-+"), undefined, { kind: "record", record: recorded("1") }],
    [
      "of another volume than last time is noted",
      membersOf("+-+"),
      { ...recorded("9", "1"), volumeId: "old" },
      { kind: "record", record: recorded("1") },
    ],
    ["is then removed", membersOf("+-+"), recorded("1"), { kind: "remove", id: "1" }],
    ["is then added again", without(membersOf("+-+"), 1), recorded("1"), { kind: "add", peerUrl: joiner.peerUrl }],
    [
      "is then noted as added",
      membersOf("+*+", ["0", "7"]),
      recorded("1"),
      { kind: "record", record: recorded("1", "7") },
    ],
    ["may then start", membersOf("+*+", ["0", "7"]), recorded("1", "7"), { kind: "start", memberId: "7" }],
    [
      "that was removed by hand is added",
      without(membersOf("+-+"), 1),
      undefined,
      { kind: "record", record: recorded("") },
    ],
    [
      "that was added by hand is taken",
      membersOf("+*+", ["0", "7"]),
      undefined,
      { kind: "record", record: recorded("", "7") },
    ],
    ["that answers is refused", membersOf("+++"), undefined, { kind: "refuse" }],
    ["that answers is not removed, though it was noted", membersOf("+++"), recorded("1"), { kind: "refuse" }],
    [
      "that has started on this volume is refused",
      membersOf("+-+", ["0", "7"]),
      recorded("1", "7"),
      { kind: "refuse" },
    ],
    ["waits without a quorum", membersOf("+--"), undefined, { kind: "wait" }],
    ["is not removed without a quorum", membersOf("+--"), recorded("1"), { kind: "wait" }],
    [
      "is not removed where it is the only one",
      membersOf("-").map((one) => ({ ...one, peerUrls: [joiner.peerUrl] })),
      undefined,
      { kind: "wait" },
    ],
    [
      "is noted beside another that is lost, where a quorum is left",
      membersOf("+--++"),
      undefined,
      { kind: "record", record: recorded("1") },
    ],
    ["is not added while another is missing", without(membersOf("+--++"), 1), recorded("1"), { kind: "wait" }],
    ["is not added while another has not started yet", without(membersOf("+-*+"), 1), recorded("1"), { kind: "wait" }],
  ])("%s", (_what, members, record, step) => {
    expect(nextMemberStep({ joiner, members, record })).toMatchObject(step);
  });

  test("is replaced without losing the quorum, even if a second of the five members is empty too", () => {
    let members = membersOf("+--++");
    const records = new Map<string, MemberObservation["record"]>();
    const started: string[] = [];
    let nextId = 10;
    for (let round = 0; started.length < 2 && round < 50; round++) {
      const name = round % 2 === 0 ? "m-1" : "m-2";
      const own = { name, peerUrl: `http://${name}:2380`, volumeId: name };
      const step = nextMemberStep({ joiner: own, members, record: records.get(name) });
      expect(members.filter(({ isHealthy }) => isHealthy).length).toBeGreaterThan(members.length / 2);
      if (step.kind === "record") records.set(name, step.record);
      if (step.kind === "remove") members = members.filter(({ id }) => id !== step.id);
      if (step.kind === "add") {
        const added = { id: `${nextId++}`, name: "", peerUrls: [step.peerUrl], clientUrls: [], isHealthy: false };
        members = [...members, added];
      }
      if (step.kind === "start") {
        started.push(name);
        const runs = { name, clientUrls: [`http://${name}:2379`], isHealthy: true };
        members = members.map((one) => (one.id === step.memberId ? { ...one, ...runs } : one));
      }
    }
    expect(started).toHaveLength(2);
    expect(members).toHaveLength(5);
  });
});
