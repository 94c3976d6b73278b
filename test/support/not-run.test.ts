import { afterEach, expect, test, vi } from "vitest";
import { hasOwnControlPlane } from "../kube/control-plane/shared-control-plane.ts";
import { canRun } from "./not-run.ts";

afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

const listen = () => vi.spyOn(process.stderr, "write").mockReturnValue(true);

test("tests that lack nothing run, and nothing is said", () => {
  const said = listen();
  vi.stubEnv("CI", "true");
  expect(canRun("tests on a moon", "")).toBe(true);
  expect(said).not.toHaveBeenCalled();
});

test("tests that lack something are named with it, and fail under CI=true", () => {
  const said = listen();
  vi.stubEnv("CI", "");
  expect(canRun("tests on a moon", "no rocket: run make rocket")).toBe(false);
  expect(said).toHaveBeenCalledWith("NOT RUN: tests on a moon (no rocket: run make rocket)\n");
  vi.stubEnv("CI", "true");
  expect(() => canRun("tests on a moon", "no rocket: run make rocket")).toThrow(
    "CI=true, and this machine cannot run tests on a moon: no rocket: run make rocket",
  );
});

test("tests that need a control plane of their own are named where KUBECONFIG is somebody's choice, which is no failure", () => {
  const said = listen();
  vi.stubEnv("KUBECONFIG", "/somebody's");
  vi.stubEnv("CI", "true");
  expect(hasOwnControlPlane("an API server that suffers")).toBe(false);
  expect(said).toHaveBeenCalledWith(
    "NOT RUN: an API server that suffers (it needs a control plane of its own, and KUBECONFIG names another)\n",
  );
});
