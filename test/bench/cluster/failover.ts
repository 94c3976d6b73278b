/** Measures how long writes pause when a leader fails or hands over. failover-samples.ts takes the samples. */

import { join } from "node:path";
import { runSealed } from "../../support/processes/sealed.ts";

export interface FailoverOptions {
  readonly rounds: number;
  /** Whether to use a consistent table. The only fault is then a killed node. */
  readonly isConsistent?: boolean;
}

export async function benchFailover({ rounds, isConsistent }: FailoverOptions): Promise<string> {
  const { code, output } = await runSealed(join(import.meta.dirname, "failover-samples.ts"), { rounds, isConsistent });
  if (code !== 0) throw new Error("the benchmark of failovers did not come to its end");
  return output;
}
