/** The dependencies of a node's quota code. */

import type { Clock } from "../base/clock.ts";
import type { Prng } from "../base/prng.ts";
import type { Calls } from "../calls/calls.ts";
import type { Engine } from "../engine/engine.ts";
import type { Shards } from "../shard/shards.ts";

export interface QuotaWorld {
  readonly clock: Clock;
  readonly calls: Calls;
  /** The node's slots. Their data must be stored in `engine`. */
  readonly shards: Shards;
  readonly engine: Engine;
  readonly random: Prng;
  /** Ends the node. */
  readonly fatal: (error: unknown) => void;
}
