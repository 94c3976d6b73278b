import { expect, test } from "vitest";
import { restartPods } from "../../../../../operator/controllers/cluster/steps/restarts.ts";
import { readApiError } from "../../../../../operator/kube/api-error.ts";
import { VolumeWorld } from "../../../../support/operator/volume-world.ts";

test.each([true, false])(
  "a stuck etcd pod is evicted only if its successor would be admitted: %s",
  async (isAdmitted) => {
    const world = new VolumeWorld(1);
    const observation = world.observe();
    let isEvicted = false;
    const client = {
      get: async (_: unknown, { name }: { name: string }) => world.pods.get(name) ?? observation.live,
      async evict(_: unknown, __: unknown, { isDryRun }: { isDryRun: boolean }) {
        isEvicted ||= !isDryRun;
        return true;
      },
      async create() {
        const body = JSON.stringify({ reason: "Forbidden", message: "denied" });
        if (!isAdmitted) throw readApiError({ what: "create pods team", status: 403, body });
      },
    };
    await restartPods({
      observation,
      cluster: observation.live,
      plan: { recreate: { pod: world.pods.get("demo-etcd-0"), role: "etcd", isBroken: true } },
      runtime: { client, isLeading: true, events: { record() {} } },
      observer: { connect: () => undefined },
    } as never);
    expect(isEvicted).toBe(isAdmitted);
  },
);
