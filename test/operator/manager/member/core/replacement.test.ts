import { describe, expect, test } from "vitest";
import { type MemberObservation, nextMemberStep } from "../../../../../operator/manager/member/core/replacement.ts";

const joiner = { name: "m-1", peerUrl: "http://m-1:2380", volumeId: "new" };

type Members = MemberObservation["members"];

/**
 * Builds one etcd member for each character: `+` is healthy, `-` is unhealthy, and `*` is added but not started.
 * By default, a member's id is its index.
 */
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
    ["first has its replacement recorded", membersOf("+-+"), undefined, { kind: "record", record: recorded("1") }],
    [
      "gets a new replacement record if the old record is for another volume",
      membersOf("+-+"),
      { ...recorded("9", "1"), volumeId: "old" },
      { kind: "record", record: recorded("1") },
    ],
    [
      "is removed from etcd once its replacement is recorded",
      membersOf("+-+"),
      recorded("1"),
      { kind: "remove", id: "1" },
    ],
    [
      "is added again once it has been removed",
      without(membersOf("+-+"), 1),
      recorded("1"),
      { kind: "add", peerUrl: joiner.peerUrl },
    ],
    [
      "has its new member id recorded once it has been added",
      membersOf("+*+", ["0", "7"]),
      recorded("1"),
      { kind: "record", record: recorded("1", "7") },
    ],
    [
      "may start once its new member id is recorded",
      membersOf("+*+", ["0", "7"]),
      recorded("1", "7"),
      { kind: "start", memberId: "7" },
    ],
    [
      "is recorded without an old member id if it was removed by hand",
      without(membersOf("+-+"), 1),
      undefined,
      { kind: "record", record: recorded("") },
    ],
    [
      "has its new member id recorded if it was added by hand",
      membersOf("+*+", ["0", "7"]),
      undefined,
      { kind: "record", record: recorded("", "7") },
    ],
    ["is refused if that member is still responding", membersOf("+++"), undefined, { kind: "refuse" }],
    [
      "is not removed while it responds, even if its replacement is recorded",
      membersOf("+++"),
      recorded("1"),
      { kind: "refuse" },
    ],
    [
      "is refused if it has already started on this volume",
      membersOf("+-+", ["0", "7"]),
      recorded("1", "7"),
      { kind: "refuse" },
    ],
    ["waits while etcd has no quorum", membersOf("+--"), undefined, { kind: "wait" }],
    ["is not removed without a quorum", membersOf("+--"), recorded("1"), { kind: "wait" }],
    [
      "is not removed if it is the only member",
      membersOf("-").map((one) => ({ ...one, peerUrls: [joiner.peerUrl] })),
      undefined,
      { kind: "wait" },
    ],
    [
      "has its replacement recorded while a second member is down, if a quorum remains",
      membersOf("+--++"),
      undefined,
      { kind: "record", record: recorded("1") },
    ],
    ["is not added while another member is down", without(membersOf("+--++"), 1), recorded("1"), { kind: "wait" }],
    [
      "is not added while another added member has not started",
      without(membersOf("+-*+"), 1),
      recorded("1"),
      { kind: "wait" },
    ],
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
