import { describe, expect, test } from "vitest";
import { eventsOfCluster, eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import type { Condition } from "../../../../../operator/kube/core/status-change.ts";

const is = (type: string, status: Condition["status"], reason: string): Condition => ({
  type,
  status,
  reason,
  message: `${reason}, in words`,
});
const ready = (reason = "Ready") => is("Ready", "True", reason);
const waits = (reason: string, type = "Reconciling") => [is("Ready", "False", reason), is(type, "True", reason)];
const starts = (reason: string) => [is("Ready", "Unknown", reason), is("Reconciling", "True", reason)];
const status = (...conditions: Condition[]) => ({ clusterID: "c1", conditions });
const reported = (events: readonly { type: string; reason: string; message: string }[]) =>
  events.map(({ type, reason, message }) => `${type} ${reason}: ${message}`);

describe("a table's status change", () => {
  test.each<[string, Condition[] | undefined, Condition[], string[]]>([
    ["emits no event when creation starts", undefined, starts("Creating"), []],
    [
      "emits a warning if the first status is Stalled",
      undefined,
      waits("NotSupported", "Stalled"),
      ["Warning NotSupported: NotSupported, in words"],
    ],
    ["emits no event if the reason is unchanged", starts("Creating"), starts("Creating"), []],
    ["emits no event for the brief Conflict while a PikaTable is renamed", undefined, starts("Conflict"), []],
    [
      "emits a warning when a conflict lasts",
      starts("Conflict"),
      waits("Conflict", "Stalled"),
      ["Warning Conflict: Conflict, in words"],
    ],
    ["does not repeat the warning of a conflict", waits("Conflict", "Stalled"), waits("Conflict", "Stalled"), []],
    [
      "emits an event when the reason for waiting changes",
      starts("Creating"),
      starts("WaitingForNodes"),
      ["Normal WaitingForNodes: WaitingForNodes, in words"],
    ],
    [
      "emits Ready when the table becomes ready",
      starts("WaitingForNodes"),
      [ready()],
      ["Normal Ready: Ready, in words"],
    ],
    [
      "emits the reason when the table stops being ready",
      [ready()],
      waits("SlotsWithoutLeader"),
      ["Normal SlotsWithoutLeader: SlotsWithoutLeader, in words"],
    ],
    [
      "emits a warning when a waiting table stalls for another reason",
      waits("DrainBlocked"),
      waits("InvalidSpec", "Stalled"),
      ["Warning InvalidSpec: InvalidSpec, in words"],
    ],
    [
      "emits Healed when a stalled table becomes ready",
      waits("ImagePullFailed", "Stalled"),
      [ready()],
      ["Normal Healed: ImagePullFailed is over: Ready, in words"],
    ],
    [
      "emits Suspended when reconciliation is suspended",
      [ready()],
      [ready("Suspended")],
      ["Normal Suspended: Suspended, in words"],
    ],
  ])("%s", (_, before, after, expected) => {
    expect(reported(eventsOfTable(before && { conditions: before }, { conditions: after }))).toEqual(expected);
  });
});

describe("the events of a cluster", () => {
  test("report its creation once, with the cluster id", () => {
    expect(reported(eventsOfCluster(undefined, status(...starts("Creating"))))).toEqual([
      "Normal Created: created the cluster c1",
    ]);
    expect(eventsOfCluster(status(...starts("Creating")), status(...starts("Creating")))).toEqual([]);
  });

  test("report the start and end of an update, and distinguish live options from a rolling update", () => {
    const rolling = is("Updating", "True", "RollingUpdate");
    const begun = eventsOfCluster(status(ready()), status(...waits("Updating"), rolling));
    expect(reported(begun)).toEqual([
      "Normal RollingUpdate: RollingUpdate, in words",
      "Normal Updating: Updating, in words",
    ]);
    const further = { ...rolling, message: "two left" };
    expect(eventsOfCluster(status(...waits("Updating"), rolling), status(...waits("Updating"), further))).toEqual([]);
    const done = eventsOfCluster(status(...waits("Updating"), rolling), status(ready()));
    expect(reported(done)).toEqual(["Normal Updated: all pods match the spec", "Normal Ready: Ready, in words"]);
    const applying = is("Updating", "True", "ApplyingOptions");
    expect(reported(eventsOfCluster(status(ready(), applying), status(ready())))).toEqual([
      "Normal OptionsApplied: all nodes use the current options",
    ]);
  });

  test("report a new node count and new passwords", () => {
    const nodes = (current: number) => ({ ...status(ready()), nodes: { current } });
    expect(reported(eventsOfCluster(nodes(3), nodes(5)))).toEqual(["Normal Scaled: 3 → 5 nodes"]);
    expect(eventsOfCluster(nodes(0), nodes(3))).toEqual([]);
    const credentials = (word: "True" | "False") => status(ready(), is("CredentialsApplied", word, "Any"));
    expect(reported(eventsOfCluster(credentials("False"), credentials("True")))).toEqual([
      "Normal CredentialsApplied: all nodes use the current passwords",
    ]);
    expect(eventsOfCluster(status(ready()), credentials("True"))).toEqual([]);
  });
});
