import { expect, test } from "vitest";
import { podTemplate } from "../../../operator/api/v1alpha1/pod-template.ts";
import { renderChildren } from "../../platforms/children.ts";

const isAccepted = (mountPath: string) => podTemplate.safeParse({ volumeMounts: [{ name: "a", mountPath }] }).success;
const template = {
  runtimeClassName: "gvisor",
  volumes: [{ name: "store", csi: { driver: "secrets-store.csi.k8s.io" } }],
  volumeMounts: [{ name: "store", mountPath: "/mnt/secrets", readOnly: true }],
};
const SPEC = {
  nodes: { podTemplate: template },
  tls: { mode: "Required", secretRef: { name: "certificate" } },
  backup: { url: "file:///", volumeClaimName: "archive", podTemplate: template },
};

interface PodSpec {
  readonly runtimeClassName?: string;
  readonly volumes: readonly { readonly name: string }[];
  readonly containers: readonly {
    readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  }[];
}

const pods = renderChildren(SPEC, "0.8.0").flatMap(
  ({ spec }) => (spec as { template?: { spec: PodSpec } })?.template?.spec ?? [],
);

test("the main container gets the mounts and the pod its RuntimeClass, and every mount has its volume", () => {
  const mounting = pods.filter(({ containers }) => containers[0]?.volumeMounts.some(({ name }) => name === "store"));
  expect(mounting.map(({ runtimeClassName }) => runtimeClassName)).toEqual(["gvisor", "gvisor"]);
  for (const { volumes, containers } of pods)
    expect([...volumes.map(({ name }) => name), "data"]).toEqual(
      expect.arrayContaining(containers[0]?.volumeMounts.map(({ name }) => name) ?? []),
    );
});

test("a mount at, above or below any path that a pod mounts itself is refused", () => {
  const own = pods
    .flatMap(({ containers }) => containers[0]?.volumeMounts ?? [])
    .filter(({ name }) => name !== "store");
  const paths = own.flatMap(({ mountPath }) => [
    mountPath,
    `${mountPath}/`,
    `${mountPath}/a`,
    `/mnt/..${mountPath}`,
    `/${mountPath}`,
  ]);
  expect(paths).toContain("/scratch");
  expect([...paths, "/", "/etc", "", "data", "/./data"].filter(isAccepted)).toEqual([]);
  expect(["/mnt/secrets", "/etc/ssl/certs/", "/database", "/home/.aws"].every(isAccepted)).toBe(true);
});
