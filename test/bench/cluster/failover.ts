/** Measures how long writes pause when a leader fails or hands over. failover-samples.ts takes the samples. */

import { join } from "node:path";
import type { TableMode } from "../../../node/meta/api/manager-api.ts";
import { runSealed } from "../../support/processes/sealed.ts";

export interface FailoverOptions {
  readonly rounds: number;
  /** In a consistent table, the only fault is a killed node. */
  readonly mode: TableMode;
}

export async function benchFailover({ rounds, mode }: FailoverOptions): Promise<string> {
  const { code, output } = await runSealed(join(import.meta.dirname, "failover-samples.ts"), { rounds, mode });
  if (code !== 0) throw new Error("the benchmark of failovers did not come to its end");
  return output;
}
