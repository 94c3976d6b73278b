/** Checks that a local cluster's ports are free, and suggests another port base if they are not. */

import { once } from "node:events";
import { createServer } from "node:net";
import { codeOf, OperatingError } from "../../../node/base/errors.ts";
import type { LocalPlan } from "./plan.ts";

/** If a port is busy, this many other values of `--port-base` are probed to suggest a free one. They are BASE_STEP apart. */
const OTHER_BASES = 20;
const BASE_STEP = 100;
/** The highest allowed port base. The nodes need several hundred ports above it. */
export const HIGHEST_BASE = 64_000;

/**
 * Checks that all ports of the plan are free.
 * @throws OperatingError `PortInUse`, which names the busy port and suggests a free `--port-base`.
 */
export async function refuseBusyPorts(plan: LocalPlan, portBase: number): Promise<void> {
  const ports = [
    ...plan.managerPorts,
    ...(plan.backup ? [plan.backup.httpPort] : []),
    ...[...plan.nodes, ...plan.leaving].flatMap(({ clientPort, peerPort, httpPort }) => [
      clientPort,
      peerPort,
      httpPort,
    ]),
  ];
  const busy = await findBusy(plan.host, ports);
  if (busy === undefined) return;
  const base = await findFreeBase(plan.host, ports, portBase);
  const advice = `stop what uses it, or choose others with --port-base${base === undefined ? "" : ` ${base}`}`;
  throw new OperatingError("PortInUse", `port ${busy} is in use; ${advice}`);
}

async function findFreeBase(host: string, ports: readonly number[], portBase: number): Promise<number | undefined> {
  for (let step = 1; step <= OTHER_BASES; step++) {
    const shift = step * BASE_STEP;
    if (portBase + shift > HIGHEST_BASE) return undefined;
    if (
      (await findBusy(
        host,
        ports.map((port) => port + shift),
      )) === undefined
    )
      return portBase + shift;
  }
  return undefined;
}

async function findBusy(host: string, ports: readonly number[]): Promise<number | undefined> {
  for (const port of ports) {
    const probe = createServer();
    try {
      probe.listen(port, host);
      await once(probe, "listening");
    } catch (error) {
      if (codeOf(error) === "EADDRNOTAVAIL" || codeOf(error) === "EAFNOSUPPORT") {
        const text = `this machine does not have the address ${host}; choose another with --host`;
        throw new OperatingError("ListenFailed", text, { cause: error });
      }
      if (codeOf(error) !== "EADDRINUSE") throw error;
      return port;
    } finally {
      probe.close();
    }
  }
  return undefined;
}
