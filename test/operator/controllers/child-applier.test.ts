import { expect, test } from "vitest";
import { applyInOrder } from "../../../operator/controllers/child-applier.ts";
import { ApiError } from "../../../operator/kube/api-error.ts";
import type { Resource } from "../../../operator/kube/core/api-object.ts";
import { ObjectStore } from "../../../operator/kube/object-store.ts";
import { SECRETS } from "../../../operator/kube/secret-reader.ts";
import { CONFIG_MAPS, SERVICES, STATEFUL_SETS } from "../../../operator/resources/kinds.ts";

const RESOURCES = [SECRETS, CONFIG_MAPS, SERVICES, STATEFUL_SETS];

test.each([
  ["Secret", ["ConfigMap", "Service"]],
  ["ConfigMap", ["Secret", "Service"]],
  ["Service", ["Secret", "ConfigMap", "StatefulSet"]],
])(
  "an object that the API server refuses blocks only the objects that depend on it: %s refused, %j applied",
  async (refused, kinds) => {
    const apply = async (_: unknown, { resource }: { readonly resource: Resource }) => {
      if (resource.kind === refused) throw new ApiError("exceeded quota", { status: 403, reason: "Forbidden" });
      return { kind: "Applied" };
    };
    const children = RESOURCES.map((resource) => ({
      resource,
      object: { apiVersion: "v1", kind: resource.kind, metadata: { namespace: "team", name: "demo" } },
    }));
    const { written, blocker } = await applyInOrder(children, {
      writer: { apply } as never,
      caches: { children: new Map(RESOURCES.map(({ plural }) => [plural, new ObjectStore()])) } as never,
      owner: { apiVersion: "pika.io/v1alpha1", kind: "PikaCluster", name: "demo", uid: "uid-1" },
      ownerExists: async () => true,
      signal: new AbortController().signal,
    });
    expect(written).toEqual(kinds.map((kind) => `${kind} team/demo`));
    expect(blocker?.reason).toBe("Forbidden");
  },
);
