import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { MIN_TERM_LEAP } from "../../../../node/meta/topology/voters.ts";
import { type CandidateView, decideCandidacy, type OtherReplica } from "../../../../node/replication/core/candidacy.ts";
import type { Standing, StandingKind } from "../../../../node/wire/replication/positions.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const [A, B] = [nodeIdOf(2), nodeIdOf(3)];

function at(term: number, index: number) {
  return { term, index, crc: index };
}

function standing(term: number, index: number, more: Partial<Standing> = {}): Standing {
  return { kind: "standing", term, last: at(term, index), ...more };
}

function other(said: Standing | undefined, more: Partial<OtherReplica> = {}): OtherReplica {
  return { node: A, standing: said, isAwaited: said === undefined, isGivenUp: false, isLearner: false, ...more };
}

/** Returns the decision of a candidate for term 5, whose log ends at term 4, index 10. */
function decide(others: readonly OtherReplica[], view: Partial<CandidateView> = {}) {
  return decideCandidacy({ term: 5, needsAll: false, seenTerm: 4, last: at(4, 10), others, minInSync: 0, ...view });
}

describe("a candidate whose term comes from the manager", () => {
  it.each<[string, OtherReplica | undefined, object]>([
    ["leads if there is no other replica", undefined, { kind: "lead" }],
    ["leads if the other replica has the same log", other(standing(4, 10)), { kind: "lead" }],
    ["leads if the other replica has a shorter log", other(standing(4, 9)), { kind: "lead" }],
    ["leads if the other replica's log is longer but has an older term", other(standing(3, 99)), { kind: "lead" }],
    ["fetches from a replica with a longer log", other(standing(4, 11)), { kind: "fetch", node: A }],
    ["waits for a replica that has not answered yet", other(undefined), { kind: "wait" }],
    ["leads once the wait for a silent replica is over", other(undefined, { isAwaited: false }), { kind: "lead" }],
    [
      "waits until an old leader steps down",
      other(standing(4, 11, { kind: "leading" }), { isAwaited: true }),
      { kind: "wait" },
    ],
    [
      "leads once the wait for an old leader is over",
      other(standing(4, 11, { kind: "leading" }), { isAwaited: false }),
      { kind: "lead" },
    ],
    [
      "does not fetch from a replica that is receiving a snapshot",
      other(standing(4, 11, { kind: "copying" })),
      { kind: "lead" },
    ],
    ["does not fetch from a node that has no replica", other(standing(0, 0, { kind: "absent" })), { kind: "lead" }],
    [
      "leads after it has given up fetching a longer log",
      other(standing(4, 11), { isGivenUp: true }),
      { kind: "lead" },
    ],
    ["gives up if another replica has already used that term", other(standing(5, 11)), { kind: "yield" }],
  ])("%s", (_what, one, expected) => {
    expect(decide(one === undefined ? [] : [one])).toEqual(expected);
  });

  it("waits for all replicas to answer, and then fetches from the one with the best log", () => {
    const best = { node: B, standing: standing(4, 12) };
    expect(decide([other(standing(4, 11)), other(standing(4, 12), best)])).toEqual({ kind: "fetch", node: B });
    expect(decide([other(standing(4, 11)), other(undefined)])).toEqual({ kind: "wait" });
  });

  it("fetches a shorter log if that log has a newer term", () => {
    expect(decide([other(standing(4, 2))], { last: at(3, 10) })).toEqual({ kind: "fetch", node: A });
  });

  it("gives up if its own replica has already seen that term", () => {
    expect(decide([], { seenTerm: 5 })).toEqual({ kind: "yield" });
  });
});

describe("a candidate that chooses its own term", () => {
  const alone = (said: Standing | undefined, view: Partial<CandidateView> = {}) =>
    decide([other(said, { isAwaited: false }), other(standing(4, 1))], { needsAll: true, ...view });

  it.each<[string, Standing | undefined, object]>([
    ["waits for a replica that does not answer", undefined, { kind: "wait" }],
    ["leads once all replicas have voted for it", standing(4, 10, { term: 5 }), { kind: "lead" }],
    [
      "counts the vote of a replica that is receiving a snapshot",
      standing(4, 11, { kind: "copying", term: 5 }),
      { kind: "lead" },
    ],
    [
      "waits if a replica refuses because it knows another leader",
      standing(4, 10, { kind: "refusing", term: 3 }),
      { kind: "wait" },
    ],
    ["waits if a node does not have its replica", standing(0, 0, { kind: "absent" }), { kind: "wait" }],
    ["waits while another replica leads", standing(4, 10, { kind: "leading" }), { kind: "wait" }],
    [
      "raises its term if a replica has voted for another candidate in that term",
      standing(4, 10, { kind: "refusing", term: 5 }),
      { kind: "raise", term: 6 },
    ],
    [
      "raises its term above the highest term that a replica reports",
      standing(4, 10, { kind: "refusing", term: 8 }),
      { kind: "raise", term: 9 },
    ],
    [
      "fetches the missing entries from a replica with a longer log",
      standing(4, 11, { term: 5 }),
      { kind: "fetch", node: A },
    ],
  ])("%s", (_what, said, expected) => {
    expect(alone(said)).toEqual(expected);
  });

  it("leads without votes if it is the only replica, but only in a term that it has not seen", () => {
    expect(decide([], { needsAll: true })).toEqual({ kind: "lead" });
    expect(decide([], { needsAll: true, seenTerm: 5 })).toEqual({ kind: "raise", term: 6 });
  });
});

it("a candidate never leads with a worse log than an eligible replica reported, or in a term that was already used", async () => {
  const anyPosition = fc.record({ term: fc.nat(6), index: fc.nat(6), crc: fc.constant(0) });
  const anyStanding = fc.record({
    kind: fc.constantFrom<StandingKind>("standing", "copying", "leading", "absent", "refusing"),
    term: fc.nat(8),
    last: anyPosition,
  });
  const anyOther = fc.record({
    node: fc.constantFrom(A, B),
    standing: fc.option(anyStanding, { nil: undefined }),
    isAwaited: fc.boolean(),
    isGivenUp: fc.constant(false),
    isLearner: fc.constant(false),
  });
  const anyView = fc.record({
    term: fc.nat(8),
    minInSync: fc.nat(2),
    needsAll: fc.boolean(),
    seenTerm: fc.nat(8),
    last: anyPosition,
    others: fc.array(anyOther, { maxLength: 3 }),
  });
  await fc.assert(
    fc.property(anyView, (view) => {
      const step = decideCandidacy(view);
      if (step.kind === "raise") expect(step.term).toBeGreaterThan(Math.max(view.term, view.seenTerm) - 1);
      if (step.kind !== "lead") return;
      expect(view.term).toBeGreaterThan(view.seenTerm);
      for (const { standing: said, isAwaited } of view.others) {
        if (view.needsAll) expect(["standing", "copying"]).toContain(said?.kind);
        if (view.needsAll) expect(Math.max(said?.term ?? 0, said?.last.term ?? 0)).toBeLessThanOrEqual(view.term);
        else if (said === undefined) expect(isAwaited).toBe(false);
        if (said?.kind === "standing" && said.last.index > 0) {
          expect(said.last.term).toBeLessThanOrEqual(view.last.term);
          if (said.last.term === view.last.term) expect(said.last.index).toBeLessThanOrEqual(view.last.index);
        }
      }
    }),
  );
});

it("with minInSync 1, a candidate leads only if at most one replica has not answered, ignoring learners", () => {
  const silent = { node: A, standing: undefined, isAwaited: false, isGivenUp: false, isLearner: false };
  const heard = { ...silent, node: B, standing: { kind: "standing", term: 4, last: at(4, 10) } } as const;
  const learner = { ...heard, isLearner: true };
  const cases = [
    [silent, heard],
    [silent, silent],
    [silent, learner],
    [learner, learner],
  ];
  expect(cases.map((others) => decide(others, { minInSync: 1 }).kind)).toEqual(["lead", "wait", "wait", "lead"]);
});

describe("with minInSync 1 after a power cut", () => {
  const silent = other(undefined, { node: B, isAwaited: false });
  const suspect = (index: number) => other(standing(4, index, { kind: "suspect" }));
  it.each<[string, OtherReplica[], Partial<CandidateView>, object]>([
    ["a suspect replica counts as not having answered", [suspect(10), silent], {}, { kind: "wait" }],
    [
      "a suspect candidate counts itself as not having answered",
      [other(standing(4, 10)), silent],
      { isSuspect: true },
      { kind: "wait" },
    ],
    [
      "a candidate leads once all replicas have answered, even if all are suspect",
      [suspect(9), suspect(10)],
      { isSuspect: true },
      { kind: "lead" },
    ],
    [
      "a candidate fetches a longer log even from a suspect replica",
      [suspect(11), suspect(9)],
      {},
      { kind: "fetch", node: A },
    ],
    ["a suspect replica's vote counts", [suspect(10), suspect(10)], { needsAll: true }, { kind: "lead" }],
    ["a candidate stops waiting once data loss is accepted", [suspect(10), silent], { minInSync: 0 }, { kind: "lead" }],
  ])("%s", (_what, others, view, expected) => {
    expect(decide(others, { minInSync: 1, ...view })).toEqual(expected);
  });
});

describe("a candidate in a slot with set members", () => {
  const [LEAD, WAIT, FETCH] = [{ kind: "lead" }, { kind: "wait" }, { kind: "fetch", node: A }];
  const member = (said?: Standing, node = A) => other(said, { node, isSetMember: true, isAwaited: false });
  const suspect = (term: number, index: number) => standing(term, index, { kind: "suspect" });

  it.each<[string, OtherReplica[], object]>([
    ["leads without any answer", [member(), member(undefined, B)], LEAD],
    ["extends its log from any replica", [other(standing(3, 11))], FETCH],
    ["does not fetch a later term's log, which could cut its own", [member(standing(4, 11))], LEAD],
    ["gives up if its term is used", [member(standing(5, 11))], { kind: "yield" }],
  ])("that is a member %s", (_, others, expected) => {
    expect(decide(others, { isSetMember: true, last: at(3, 10), minInSync: 1 })).toEqual(expected);
  });

  it("extends its log only from members after a leap of the term, because another leader may have used its last term", () => {
    const view = { isSetMember: true, last: at(3, 10), term: 3 + MIN_TERM_LEAP };
    expect(decide([other(standing(3, 11))], view)).toEqual(LEAD);
    expect(decide([member(standing(3, 11))], view)).toEqual(FETCH);
    expect(decide([other(standing(3, 11))], { ...view, acceptsLoss: true })).toEqual(FETCH);
  });

  describe.each([
    ["a suspect member", { isSetMember: true, isSuspect: true }],
    ["out of the set", {}],
  ])("that is %s", (_, view) => {
    it.each<[string, OtherReplica[], object]>([
      ["waits for a silent member", [member()], WAIT],
      ["does not count a replica that is out", [other(standing(3, 10)), member(undefined, B)], WAIT],
      ["leads once it has heard one member that is not suspect", [member(standing(3, 10)), member(undefined, B)], LEAD],
      ["waits after it has heard only a suspect member", [member(suspect(3, 10)), member(undefined, B)], WAIT],
      ["waits after it has heard only an empty member", [member(standing(0, 0)), member(undefined, B)], WAIT],
      ["waits for a member that is copying", [member(standing(3, 10, { kind: "copying" }))], WAIT],
      ["fetches the best log once it has heard all members", [member(suspect(4, 8)), member(suspect(3, 12), B)], FETCH],
      [
        "does not fetch a later term's log from a replica that is out",
        [other(standing(4, 8)), member(standing(3, 10), B)],
        LEAD,
      ],
    ])("%s", (_what, others, expected) => {
      expect(decide(others, { ...view, last: at(3, 10) })).toEqual(expected);
    });
  });
});

describe("after the restore of a volume", () => {
  const [WAIT, LEAD, FETCH] = [{ kind: "wait" }, { kind: "lead" }, { kind: "fetch", node: A }];
  const silent = other(undefined, { node: B, isAwaited: false });
  const later = other(standing(4, 8));
  const member = (kind: StandingKind) => other(standing(3, 10, { kind }), { node: B, isSetMember: true });
  const suspect = { last: at(3, 10), isSuspect: true, isSetMember: true };
  const restored = { ...suspect, isRestored: true };
  const asynchronous = { ...restored, isSetMember: false };

  it.each<[string, Partial<CandidateView>, OtherReplica[], object]>([
    ["the only member waits for a replica that is out", restored, [later, silent], WAIT],
    ["it waits for one that is copying", restored, [other(standing(4, 8, { kind: "copying" }))], WAIT],
    [
      "it first fetches from another one",
      restored,
      [later, other(standing(4, 9, { kind: "copying" }), { node: B })],
      FETCH,
    ],
    ["it fetches a later term's log from a replica that is out", restored, [later, member("suspect")], FETCH],
    ["a member that is not suspect is enough", restored, [member("standing"), { ...silent, node: A }], LEAD],
    ["a user ends the wait by accepting data loss", { ...restored, acceptsLoss: true }, [silent], LEAD],
    ["a suspect member waits if another is restored", suspect, [member("restored"), { ...silent, node: A }], WAIT],
    ["a suspect member then fetches from a replica that is out", suspect, [later, member("restored")], FETCH],
    ["a member that is not suspect does not wait", { ...suspect, isSuspect: false }, [member("restored"), later], LEAD],
    ["an asynchronous candidate waits for all replicas", asynchronous, [later, silent], WAIT],
    ["it needs only those that prove minInSyncReplicas", { ...asynchronous, minInSync: 2 }, [later, silent], FETCH],
  ])("%s", (_, view, others, expected) => {
    expect(decide(others, view)).toEqual(expected);
  });
});
