import { afterEach, expect, test, vi } from "vitest";
import { hasOwnControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { canRun } from "./not-run.ts";

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

const listen = () => vi.spyOn(process.stderr, "write").mockReturnValue(true);

test("canRun returns true and prints nothing if no prerequisite is missing", () => {
  const said = listen();
  vi.stubEnv("CI", "true");
  expect(canRun("tests on a moon", "")).toBe(true);
  expect(said).not.toHaveBeenCalled();
});

test("canRun prints NOT RUN with the missing prerequisite, and throws under CI=true", () => {
  const said = listen();
  vi.stubEnv("CI", "");
  expect(canRun("tests on a moon", "no rocket: run make rocket")).toBe(false);
  expect(said).toHaveBeenCalledWith("NOT RUN: tests on a moon (no rocket: run make rocket)\n");
  vi.stubEnv("CI", "true");
  expect(() => canRun("tests on a moon", "no rocket: run make rocket")).toThrow(
    "CI=true, and this machine cannot run tests on a moon: no rocket: run make rocket",
  );
});

test("hasOwnControlPlane prints NOT RUN if KUBECONFIG names another cluster, and does not throw even under CI=true", () => {
  const said = listen();
  vi.stubEnv("KUBECONFIG", "/somebody's");
  vi.stubEnv("CI", "true");
  expect(hasOwnControlPlane("an API server that suffers")).toBe(false);
  expect(said).toHaveBeenCalledWith(
    "NOT RUN: an API server that suffers (it needs a control plane of its own, and KUBECONFIG names another)\n",
  );
});
