import { expect, test } from "vitest";
import { OperatingError } from "../../../../../node/base/errors.ts";
import { VOLUME_DRAIN_OWNER } from "../../../../../node/meta/api/replacement-api.ts";
import { replaceVolumes } from "../../../../../operator/controllers/cluster/steps/replace-volumes.ts";
import type { NodeStep } from "../../../../../operator/controllers/pods/core/plan-spread.ts";
import type { StepResult } from "../../../../../operator/controllers/step-runner.ts";
import { memberReply } from "../../../../support/operator/cluster-observations.ts";
import { VolumeWorld } from "../../../../support/operator/volume-world.ts";

/** Runs the step with managers that answer every drain and undrain request with the error `code`. */
function runRefused(kind: NodeStep["kind"], code: string): Promise<StepResult> {
  const observation = new VolumeWorld(1).observe();
  const node = memberReply("demo-nodes-0");
  const refuse = () => Promise.reject(new OperatingError(code, "the cause"));
  const port = { drain: refuse, cluster: async () => ({ epoch: 9, generation: 1 }), node: async () => node };
  return replaceVolumes({
    observation,
    live: observation.live,
    cluster: observation.live,
    runtime: { isLeading: true },
    observer: { connect: () => port },
    poller: { trackWrites: () => port },
    plan: { replacement: { actions: [{ kind: "stepNode", step: { kind, node, owner: VOLUME_DRAIN_OWNER } }] } },
  } as never);
}

test.each(["drain", "undrain"] as const)("a lasting refusal to %s a node is reported with its cause", async (kind) => {
  expect(await runRefused(kind, "Forbidden")).toMatchObject({
    kind: "Retry",
    reason: "VolumesNotReplaced",
    message: `the managers refuse to ${kind} demo-nodes-0: the cause`,
  });
});

test.each(["EpochChanged", "NodeRetired", "NoLeader", "ManagerSettling", "ManagerUnavailable"])(
  "the transient error %s does not replace the progress in the status",
  async (code) => {
    expect(await runRefused("drain", code)).toBeUndefined();
  },
);
